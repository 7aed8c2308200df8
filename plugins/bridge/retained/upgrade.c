/* SPDX-License-Identifier: Apache-2.0 */
/* upgrade.c - waits until no node of the cluster needs the notes under their old ID */
#include "retained/upgrade.h"

#include "retained/notes.h"

#include <internal/survey.h>
#include <vibemq/log.h>
#include <vibemq/loop.h>

#define POLL_MS 500

/* A node that does not answer may be an old one. It is waited for this long. */
#define SILENCE_MS 60000

struct Upgrade {
	VmqTimer *timer;
	Survey   *poll;
	int64_t   deadline_ms; /* for nodes that do not answer */
	void (*on_done)(void *data);
	void *data;
};

static void
on_answers(void *data)
{
	Upgrade         *upgrade = data;
	const GPtrArray *lines = survey_get_lines(upgrade->poll);
	bool             waits = false;

	for (guint i = 0; i < lines->len; i++) {
		JsonObject *line = lines->pdata[i];
		const char *version = survey_get_text(line, "version");

		if (g_regex_match_simple("^0[.][1-7][.]", version, 0, 0)) {
			vmq_info_limited(3600000, "bridge",
			                 "the notes of bridges keep their old topics until node %s "
			                 "is upgraded from %s",
			                 survey_get_text(line, "node"), version);
			notes_use_old_id();
			upgrade->deadline_ms = vmq_now_ms() + SILENCE_MS;
			waits = true;
		} else if (g_str_equal(survey_get_text(line, "type"), "error")) {
			waits |= notes_have_old_id() && vmq_now_ms() < upgrade->deadline_ms;
		}
	}
	g_clear_pointer(&upgrade->poll, survey_free);
	if (waits)
		vmq_timer_set(upgrade->timer, POLL_MS);
	else
		upgrade->on_done(upgrade->data);
}

static void
ask_nodes(void *data)
{
	Upgrade *upgrade = data;

	upgrade->poll = survey_new(0, "status", NULL);
	survey_set_callbacks(upgrade->poll, NULL, on_answers, upgrade);
}

Upgrade *
upgrade_new(void (*on_done)(void *data), void *data)
{
	Upgrade *upgrade = g_new(Upgrade, 1);

	*upgrade = (Upgrade){.timer = vmq_timer_new(ask_nodes, upgrade),
	                     .deadline_ms = vmq_now_ms() + SILENCE_MS,
	                     .on_done = on_done,
	                     .data = data};
	vmq_timer_set(upgrade->timer, 0);
	return upgrade;
}

void
upgrade_free(Upgrade *upgrade)
{
	survey_free(upgrade->poll);
	vmq_timer_free(upgrade->timer);
	g_free(upgrade);
}
