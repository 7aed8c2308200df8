/* SPDX-License-Identifier: Apache-2.0 */
/* search.c - the steps by which a bridge checks for messages that have crossed */
#include "retained/search.h"

static void
ask(const Search *search)
{
	g_autoptr(GPtrArray) keys = g_ptr_array_new();

	questions_reset(search->questions);
	crossings_review(search->crossings, search->mirror, search->began_ms - CROSSING_MS, keys);
	for (guint i = 0; i < keys->len; i++)
		questions_add(search->questions, keys->pdata[i]);
}

static bool
is_absent(void *questions, const char *key)
{
	return questions_is_absent(questions, key);
}

GPtrArray *
search_step(Search *search, int64_t now_ms)
{
	if (search->step == SEARCH_IDLE && now_ms - search->began_ms >= CROSSING_MS) {
		search->began_ms = now_ms;
		probe_restart(search->probe);
		if (crossings_are_due(search->crossings, now_ms - CROSSING_MS))
			search->step = SEARCH_QUEUE_THERE;
	}
	if (search->step == SEARCH_QUEUE_THERE && !questions_have_timed_out(search->questions) &&
	    probe_is_empty(search->probe, search->relay, SIDE_REMOTE, search->gate, now_ms)) {
		ask(search);
		search->step = SEARCH_ASK;
	}
	if (search->step != SEARCH_ASK || !questions_are_over(search->questions))
		return NULL;

	GPtrArray *differing = g_ptr_array_new_with_free_func(g_free);

	crossings_conclude(search->crossings, is_absent, search->questions, differing);
	search->step = SEARCH_IDLE;
	return differing;
}

void
search_end(Search *search)
{
	crossings_end(search->crossings);
	search->step = SEARCH_IDLE;
}
