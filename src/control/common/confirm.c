/* SPDX-License-Identifier: Apache-2.0 */
/* confirm.c - a command succeeds only when a PUBACK could be sent */
#include "control/common/confirm.h"

#include "control/common/answer.h"
#include "core/common/hold.h"
#include "core/common/registry.h"
#include "journal/journal.h"
#include "net/conn.h"

#include <vibemq/loop.h>

static bool
may_wait(const VmqSaving *wait)
{
	return !conns_are_cut_off() && vmq_now_ms() < wait->until_ms;
}

static VmqAnswerState
give_up(VmqAnswer *answer, const char *outcome, const char *text, const char *why)
{
	answer_end(answer);
	g_string_truncate(answer->text, 0);
	vmq_answer_error(answer, "%s: %s", text, hold_explain() != NULL ? hold_explain() : why);
	vmq_answer_text(answer, "outcome", outcome);
	return VMQ_ANSWER_DONE;
}

bool
confirm_is_serving(void)
{
	return registry_is_open() && hold_explain() == NULL && !conns_are_cut_off();
}

VmqAnswerState
confirm_await_service(VmqSaving *wait, VmqAnswer *answer)
{
	if (wait->until_ms == 0)
		wait->until_ms = vmq_now_ms() + CONFIRM_PATIENCE_MS;
	if (!registry_is_open())
		return give_up(answer, "unchanged", "nothing was changed",
		               "this node is starting or stopping: try again, or at another node");
	if (confirm_is_serving())
		return VMQ_ANSWER_DONE;
	if (may_wait(wait))
		return VMQ_ANSWER_LATER;
	return give_up(answer, "unchanged", "nothing was changed",
	               "this node is cut off: try another one");
}

VmqAnswerState
confirm_await_journal(VmqSaving *wait, VmqAnswer *answer)
{
	if (wait->until_ms == 0)
		*wait = (VmqSaving){vmq_journal_mark(), vmq_now_ms() + CONFIRM_PATIENCE_MS};
	if (vmq_journal_is_safe(wait->mark))
		return VMQ_ANSWER_DONE;
	if (may_wait(wait))
		return VMQ_ANSWER_LATER;
	return give_up(answer, "unknown",
	               "the change was made on this node, but a restart or a failover may undo it, "
	               "so check it when a node serves again. The journal has not confirmed it",
	               journal_is_stalled() ? "its disk is full: free some space"
	                                    : "check the disks of this node and of its replicas");
}

VmqAnswerState
vmq_registry_confirm(VmqSaving *saving, VmqAnswer *answer, const char *what, const char *name,
                     const char *change)
{
	if (confirm_await_journal(saving, answer) == VMQ_ANSWER_LATER)
		return VMQ_ANSWER_LATER;
	if (answer->has_error)
		return VMQ_ANSWER_DONE;
	vmq_answer_line(answer, "changed");
	vmq_answer_text(answer, "what", what);
	vmq_answer_text(answer, "name", name);
	vmq_answer_text(answer, "change", change);
	if (!journal_outlives_broker())
		answer_warn(answer, "the change is only in memory: add the plugin persist, so that "
		                    "it survives a restart");

	g_autofree char *nodes = registry_name_unreached();
	g_autofree char *text =
		g_strconcat("the change is not in force yet on these nodes: ", nodes, NULL);

	if (nodes != NULL)
		answer_warn(answer, "%s", text);
	return VMQ_ANSWER_DONE;
}
