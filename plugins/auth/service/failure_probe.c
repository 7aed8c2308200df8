/* SPDX-License-Identifier: Apache-2.0 */
#include "service/failure_probe.h"

/* The topic is blamed after this many failures, each following a control that passed. */
#define STRIKES 4

/* If an outage is likely, the question must also have failed for this time. */
#define CAUTIOUS_MS 300000

/* Failures of two clients coincide if there is less than this time between them. */
#define TOGETHER_MS 10000

/* The shortest time between two controls, so that they add no load to a service that is down. */
#define CONTROL_MS 1000

/* A larger table is emptied, which only delays the decisions. */
#define MAX_FAILURES 50000

#define N_ALLOWED 16384

typedef struct {
	int64_t  first_ms;
	unsigned n_strikes;
	unsigned n_own_strikes; /* the last ones in a row whose controls were asked as its user */
	unsigned n_passed;      /* FailureProbe.n_passed when this question last failed */
	bool     is_blamed;
} FailingQuestion;

static void
forget_failures(FailureProbe *probe)
{
	g_clear_pointer(&probe->by_key, g_hash_table_unref);
}

void
failure_probe_clear(FailureProbe *probe)
{
	forget_failures(probe);
	g_clear_pointer(&probe->allowed, g_free);
}

static void
add(FailureProbe *probe, guint key, int64_t now_ms)
{
	FailingQuestion question = {.first_ms = now_ms, .n_passed = probe->n_passed};

	if (probe->by_key != NULL && g_hash_table_size(probe->by_key) >= MAX_FAILURES)
		forget_failures(probe);
	if (probe->by_key == NULL)
		probe->by_key = g_hash_table_new_full(NULL, NULL, NULL, g_free);
	g_hash_table_insert(probe->by_key, GUINT_TO_POINTER(key),
	                    g_memdup2(&question, sizeof(question)));
}

static void
note_client(FailureProbe *probe, guint client, int64_t now_ms)
{
	if (client != probe->last_client && now_ms < probe->alone_after_ms)
		probe->general_until_ms = now_ms + TOGETHER_MS;
	probe->last_client = client;
	probe->alone_after_ms = now_ms + TOGETHER_MS;
}

static bool
is_outage_likely(const FailureProbe *probe, guint key, int64_t now_ms)
{
	return now_ms < probe->general_until_ms ||
	       (probe->allowed != NULL && probe->allowed[key % N_ALLOWED] == key);
}

ProbeResult
failure_probe_note_failure(FailureProbe *probe, guint key, guint client, int64_t now_ms)
{
	FailingQuestion *question =
		probe->by_key != NULL ? g_hash_table_lookup(probe->by_key, GUINT_TO_POINTER(key))
				      : NULL;

	if (question != NULL && question->is_blamed)
		return PROBE_BAD_TOPIC;
	note_client(probe, client, now_ms);
	if (question == NULL) {
		add(probe, key, now_ms);
		return PROBE_UNPROVEN;
	}
	if (question->n_passed != probe->n_passed) {
		question->n_passed = probe->n_passed;
		question->n_own_strikes =
			probe->proven_client == client ? question->n_own_strikes + 1 : 0;
		question->is_blamed = ++question->n_strikes >= STRIKES &&
		                      ((question->n_own_strikes >= STRIKES &&
		                        !is_outage_likely(probe, key, now_ms)) ||
		                       now_ms - question->first_ms >= CAUTIOUS_MS);
	}
	if (question->is_blamed)
		return PROBE_BAD_TOPIC;
	if (now_ms < probe->next_control_ms)
		return PROBE_UNPROVEN;
	probe->next_control_ms = now_ms + CONTROL_MS;
	return PROBE_NEEDS_CONTROL;
}

void
failure_probe_note_answer(FailureProbe *probe, guint key, bool is_yes)
{
	if (probe->by_key != NULL)
		g_hash_table_remove(probe->by_key, GUINT_TO_POINTER(key));
	if (!is_yes)
		return;
	if (probe->allowed == NULL)
		probe->allowed = g_new0(guint, N_ALLOWED);
	probe->allowed[key % N_ALLOWED] = key;
}

void
failure_probe_note_control(FailureProbe *probe, bool has_passed, guint client)
{
	probe->proven_client = client;
	if (has_passed)
		probe->n_passed++;
	else
		forget_failures(probe);
}
