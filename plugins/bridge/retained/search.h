/* SPDX-License-Identifier: Apache-2.0 */
/*
 * search.h - the steps by which a bridge checks, once a second, for messages that have crossed (crossings.h)
 *
 * Threads: control.
 */
#pragma once

#include "retained/questions.h"

typedef enum { SEARCH_IDLE, SEARCH_QUEUE_THERE, SEARCH_ASK } SearchStep;

/* The owner sets the pointers, and leaves the rest 0. `gate` and `probe` are for the messages from there. */
typedef struct {
	Relay        *relay;
	const Gate   *gate;
	Probe        *probe;
	const Mirror *mirror;
	Crossings    *crossings;
	Questions    *questions;

	SearchStep step;
	int64_t    began_ms; /* the last search */
} Search;

/* Call it while no comparison is under way. Returns NULL, or a new array of the keys that are to be sent back. */
GPtrArray *search_step(Search *search, int64_t now_ms);

void search_end(Search *search); /* The connection has ended. */
