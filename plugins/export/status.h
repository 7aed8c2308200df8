/* SPDX-License-Identifier: Apache-2.0 */
/*
 * status.h - the command "exports", the check of health, and the search for queues without an export
 *
 * Threads: control.
 */
#pragma once

#include "census.h"
#include "inquiry.h"

#include <vibemq/loop.h>

typedef struct {
	const GPtrArray *engines;
	bool             has_joined; /* on_ready was called */
	VmqTimer        *timer;
	Census          *census;
	Inquiry         *search;       /* NULL: none is running */
	char            *orphan;       /* a removed export whose queue has messages; NULL: none */
	bool             has_stranded; /* the last search has found messages for another node */
} Status;

void status_init(Status *status, VmqHost *host, const GPtrArray *engines);
void status_search(Status *status); /* now, and then from time to time */
void status_clear(Status *status);  /* may be called again */
