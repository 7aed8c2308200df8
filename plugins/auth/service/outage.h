/* SPDX-License-Identifier: Apache-2.0 */
/*
 * outage.h - whether the HTTP service keeps failing, and not just for the odd requests of one client
 *
 * The caller sets all fields to 0 at the start, and after each useful answer.
 *
 * Threads: one at a time.
 */
#pragma once

#include <vibemq/types.h>

typedef struct {
	int64_t  first_ms, last_ms;
	int64_t  longest_gap_ms; /* between two failures */
	unsigned n;
	guint    sender;          /* of the first request */
	bool     is_general;      /* that sender cannot be the only cause */
	bool     was_unreachable; /* at the last failure; the caller sets it */
	bool     answers_others;  /* since the last failure */
} Outage;

/* Notes a failure. `sender` is a hash. `is_harmless`: the content of the request cannot be the cause. */
void outage_note(Outage *outage, guint sender, bool is_harmless, int64_t now_ms);

/* The server has answered another kind of request. */
void outage_note_other_answer(Outage *outage);

bool outage_is_lasting(const Outage *outage, int64_t now_ms);
