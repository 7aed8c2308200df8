/* SPDX-License-Identifier: Apache-2.0 */
#include "service/suspects.h"

/* A suspect is convicted after this many failures, each following a control that passed. */
#define STRIKES 4

/* If an outage is likely, the suspect must also have failed for this time. */
#define CAUTIOUS_MS 300000

/* Failures of two clients coincide if there is less than this time between them. */
#define TOGETHER_MS 10000

/* The shortest time between two controls, so that they add no load to a service that is down. */
#define CONTROL_MS 1000

/* A larger table is emptied, which only delays convictions. */
#define MAX_SUSPECTS 50000

#define N_ALLOWED 16384

typedef struct {
	int64_t  first_ms;
	unsigned n_strikes;
	unsigned n_own_strikes; /* the last ones in a row whose controls were asked as its user */
	unsigned n_passed;      /* Suspects.n_passed when this question last failed */
	bool     is_convicted;
} Suspect;

static void
acquit_all(Suspects *suspects)
{
	g_clear_pointer(&suspects->by_key, g_hash_table_unref);
}

void
suspects_clear(Suspects *suspects)
{
	acquit_all(suspects);
	g_clear_pointer(&suspects->allowed, g_free);
}

static void
add(Suspects *suspects, guint key, int64_t now_ms)
{
	Suspect suspect = {.first_ms = now_ms, .n_passed = suspects->n_passed};

	if (suspects->by_key != NULL && g_hash_table_size(suspects->by_key) >= MAX_SUSPECTS)
		acquit_all(suspects);
	if (suspects->by_key == NULL)
		suspects->by_key = g_hash_table_new_full(NULL, NULL, NULL, g_free);
	g_hash_table_insert(suspects->by_key, GUINT_TO_POINTER(key),
	                    g_memdup2(&suspect, sizeof(suspect)));
}

static void
note_client(Suspects *suspects, guint client, int64_t now_ms)
{
	if (client != suspects->last_client && now_ms < suspects->alone_after_ms)
		suspects->general_until_ms = now_ms + TOGETHER_MS;
	suspects->last_client = client;
	suspects->alone_after_ms = now_ms + TOGETHER_MS;
}

static bool
is_outage_likely(const Suspects *suspects, guint key, int64_t now_ms)
{
	return now_ms < suspects->general_until_ms ||
	       (suspects->allowed != NULL && suspects->allowed[key % N_ALLOWED] == key);
}

SuspectState
suspects_note_failure(Suspects *suspects, guint key, guint client, int64_t now_ms)
{
	Suspect *suspect = suspects->by_key != NULL
	                           ? g_hash_table_lookup(suspects->by_key, GUINT_TO_POINTER(key))
	                           : NULL;

	if (suspect != NULL && suspect->is_convicted)
		return SUSPECT_CONVICTED;
	note_client(suspects, client, now_ms);
	if (suspect == NULL) {
		add(suspects, key, now_ms);
		return SUSPECT_UNPROVEN;
	}
	if (suspect->n_passed != suspects->n_passed) {
		suspect->n_passed = suspects->n_passed;
		suspect->n_own_strikes =
			suspects->proven_client == client ? suspect->n_own_strikes + 1 : 0;
		suspect->is_convicted = ++suspect->n_strikes >= STRIKES &&
		                        ((suspect->n_own_strikes >= STRIKES &&
		                          !is_outage_likely(suspects, key, now_ms)) ||
		                         now_ms - suspect->first_ms >= CAUTIOUS_MS);
	}
	if (suspect->is_convicted)
		return SUSPECT_CONVICTED;
	if (now_ms < suspects->next_control_ms)
		return SUSPECT_UNPROVEN;
	suspects->next_control_ms = now_ms + CONTROL_MS;
	return SUSPECT_NEEDS_CONTROL;
}

void
suspects_note_answer(Suspects *suspects, guint key, bool is_yes)
{
	if (suspects->by_key != NULL)
		g_hash_table_remove(suspects->by_key, GUINT_TO_POINTER(key));
	if (!is_yes)
		return;
	if (suspects->allowed == NULL)
		suspects->allowed = g_new0(guint, N_ALLOWED);
	suspects->allowed[key % N_ALLOWED] = key;
}

void
suspects_note_control(Suspects *suspects, bool has_passed, guint client)
{
	suspects->proven_client = client;
	if (has_passed)
		suspects->n_passed++;
	else
		acquit_all(suspects);
}
