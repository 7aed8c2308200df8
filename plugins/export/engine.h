/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine.h - one export: takes its messages from the feed to the sender, and acknowledges them
 *
 * It has only the messages that its session has in flight. One is acknowledged when the target has it,
 * or when it is kept as a dead letter.
 *
 * Threads: control.
 */
#pragma once

#include "driver.h"
#include "startup.h"

typedef enum { COUNT_EXPORTED, COUNT_DEAD_LETTERS, COUNT_FAILURES, COUNT_HALTS, N_COUNTS } Count;

/* What all exports have in common. */
typedef struct {
	VmqHost   *host;
	VmqCounter counters[N_COUNTS];
	GPtrArray *engines;
	GPtrArray *ending; /* see sender_end() */
} Shared;

typedef struct Engine Engine;

/* These take a reference to the settings. A reload keeps the name. */
Engine *engine_new(const Shared *shared, Settings *settings);
void    engine_reload(Engine *engine, Settings *settings);
void    engine_free(void *data); /* its queue stays */

/* Begins at once if the cluster has chosen this node meanwhile. */
void engine_choose_again(Engine *engine);

const char *engine_get_name(const void *engine);
Queueing    engine_get_queueing(const void *engine);

void engine_check_health(const Engine *engine, VmqHealth *health);

/* The members of its line before the size of the queue, and those behind it. */
void engine_describe(const Engine *engine, VmqAnswer *answer);
void engine_describe_work(const Engine *engine, VmqAnswer *answer);
