/* SPDX-License-Identifier: Apache-2.0 */
/* confirm.c - the answer of a command that has changed the registry */
#include "core/registry.h"
#include "journal/journal.h"

#include <vibemq/loop.h>

/* How long the answer waits for the disk, and for the node that has a copy of the journal. */
#define SAVE_MS 30000

static void
put_warning(VmqAnswer *answer, const char *text)
{
	vmq_answer_line(answer, "warning");
	vmq_answer_text(answer, "warning", text);
}

VmqAnswerState
vmq_registry_confirm(VmqSaving *saving, VmqAnswer *answer, const char *what, const char *name,
                     const char *change)
{
	if (saving->until_ms == 0)
		*saving = (VmqSaving){vmq_journal_mark(), vmq_now_ms() + SAVE_MS};

	bool is_safe = vmq_journal_is_safe(saving->mark);

	if (!is_safe && vmq_now_ms() < saving->until_ms)
		return VMQ_ANSWER_LATER;
	vmq_answer_line(answer, "changed");
	vmq_answer_text(answer, "what", what);
	vmq_answer_text(answer, "name", name);
	vmq_answer_text(answer, "change", change);
	if (!is_safe)
		put_warning(answer, "the change is in force, but the journal does not have it yet: "
		                    "\"status\" and the log tell why");
	else if (!journal_outlives_broker())
		put_warning(answer, "the change is only in memory: add the plugin persist, so that "
		                    "it survives a restart");

	g_autofree char *nodes = registry_name_unreached();
	g_autofree char *text = g_strconcat(
		"the change is not in force yet on these nodes, which need an encrypted link "
		"(secret_file) and a version that knows users and bans: ",
		nodes, NULL);

	if (nodes != NULL)
		put_warning(answer, text);
	return VMQ_ANSWER_DONE;
}
