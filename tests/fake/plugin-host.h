/* SPDX-License-Identifier: Apache-2.0 */
/*
 * plugin-host.h - as much of a broker as a plugin's unit test needs
 *
 * What a plugin does to the broker is kept in `fake_host` for the test to look
 * at; offloaded work waits until the test lets it run.
 *
 * Threads: one.
 */
#pragma once

#include <vibemq/plugin.h>

struct VmqClient {
	const char *id, *username, *address;
	bool        is_certified;
	const char *listener;
	uint32_t    connect_size;
};

typedef struct {
	GString *log; /* one line per event: "warn auth: text\n" */
	int64_t  now_us; /* by which log lines are limited */

	const char *listener; /* the only one that there is */

	uint64_t free_memory, memory_limit;
	unsigned n_cores;

	unsigned   n_answers; /* of tickets; the rest is the last one */
	VmqTicket  ticket;
	VmqVerdict verdict;
	VmqReason  reason;

	VmqVerdict (*ask_again)(VmqTicket ticket); /* for an answer with VMQ_PENDING; may be NULL */
} FakeHost;

extern FakeHost fake_host;

/* Lets offloaded work run and end, and destroys what was retired. Returns how much work it was. */
unsigned fake_host_turn(void);

/* Forgets the log and the answers, and sets the counters to 0. */
void fake_host_forget(void);

/* 0 when there is none of that name. */
int64_t fake_host_counter(const char *name);
