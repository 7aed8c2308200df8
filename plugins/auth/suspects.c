/* SPDX-License-Identifier: Apache-2.0 */
#include "suspects.h"

/* A suspect is convicted after this many failures, each following a control that passed. */
#define STRIKES 4

/* The shortest time between two controls, so that they add no load to a service that is down. */
#define CONTROL_MS 1000

/* A larger table is emptied, which only delays convictions. */
#define MAX_SUSPECTS 50000

typedef struct {
	unsigned n_strikes;
	unsigned n_passed; /* Suspects.n_passed when this question last failed */
} Suspect;

void
suspects_clear(Suspects *suspects)
{
	g_clear_pointer(&suspects->by_key, g_hash_table_unref);
}

static void
add(Suspects *suspects, guint key)
{
	if (suspects->by_key != NULL && g_hash_table_size(suspects->by_key) >= MAX_SUSPECTS)
		suspects_clear(suspects);
	if (suspects->by_key == NULL)
		suspects->by_key = g_hash_table_new_full(NULL, NULL, NULL, g_free);
	g_hash_table_insert(suspects->by_key, GUINT_TO_POINTER(key),
	                    g_memdup2(&(Suspect){.n_passed = suspects->n_passed}, sizeof(Suspect)));
}

SuspectState
suspects_note_failure(Suspects *suspects, guint key, int64_t now_ms)
{
	Suspect *suspect = suspects->by_key != NULL
	                           ? g_hash_table_lookup(suspects->by_key, GUINT_TO_POINTER(key))
	                           : NULL;

	if (suspect == NULL) {
		add(suspects, key);
		return SUSPECT_UNPROVEN;
	}
	suspect->n_strikes += suspect->n_passed != suspects->n_passed;
	suspect->n_passed = suspects->n_passed;
	if (suspect->n_strikes >= STRIKES)
		return SUSPECT_CONVICTED;
	if (now_ms < suspects->next_control_ms)
		return SUSPECT_UNPROVEN;
	suspects->next_control_ms = now_ms + CONTROL_MS;
	return SUSPECT_NEEDS_CONTROL;
}

void
suspects_note_answer(Suspects *suspects, guint key)
{
	if (suspects->by_key != NULL)
		g_hash_table_remove(suspects->by_key, GUINT_TO_POINTER(key));
}

void
suspects_note_control(Suspects *suspects, bool has_passed)
{
	if (has_passed)
		suspects->n_passed++;
	else
		suspects_clear(suspects);
}
