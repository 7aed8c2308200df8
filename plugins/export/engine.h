/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine.h - runs one export: passes messages from its queue (feed.h) to its threads (senders.h)
 *
 * The queue is an MQTT session in the broker, and the engine holds only the messages that are in
 * flight. It acknowledges a message when the target has accepted it, or when the message has been
 * stored as a dead letter.
 *
 * Threads: the control thread.
 */
#pragma once

#include "common/driver.h"
#include "startup.h"

typedef enum { COUNT_EXPORTED, COUNT_DEAD_LETTERS, COUNT_FAILURES, COUNT_HALTS, N_COUNTS } Count;

/* What all exports have in common. */
typedef struct {
	VmqHost   *host;
	VmqCounter counters[N_COUNTS];
	GPtrArray *engines;
	GPtrArray *ending; /* The senders whose threads are still shutting down. */
} Shared;

typedef struct Engine Engine;

/*
 * engine_new() starts an export, and engine_reload() gives it new settings, which must have the
 * same name. Both acquire their own reference to the settings.
 */
Engine *engine_new(const Shared *shared, Settings *settings);
void    engine_reload(Engine *engine, Settings *settings);

/* Stops the export. Its queue and the messages in it remain in the broker. */
void engine_free(void *data);

/*
 * An export runs on one node, which the cluster chooses. This function checks that choice now, and
 * starts or stops reading the queue accordingly.
 */
void engine_choose_again(Engine *engine);

const char *engine_get_name(const void *engine);
Queueing    engine_get_queueing(const void *engine);

const Settings *engine_get_settings(const Engine *engine);

/* When this node first ran the export, and so began to count. It is 0 if the node never has. */
int64_t engine_get_first_run_ms(const Engine *engine);

void engine_check_health(const Engine *engine, VmqHealth *health);

/*
 * These functions add members to the export's line in the answer of the command "exports". The
 * first adds its name, kind and state. The second adds its lag, counters and last errors.
 */
void engine_describe(const Engine *engine, VmqAnswer *answer);
void engine_describe_work(const Engine *engine, VmqAnswer *answer);
