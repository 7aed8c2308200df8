/* SPDX-License-Identifier: Apache-2.0 */
/* timeline.h - records what an operator would ask about the next morning; not installed */
#pragma once

#include <vibemq/log.h>

/* Each kind has its own room, so a flood of one kind pushes out no other. */
typedef enum {
	VMQ_EVENT_RUN,      /* this process started or stopped, or its clock jumped */
	VMQ_EVENT_NODE,     /* another node came or went; the subject is its name */
	VMQ_EVENT_FAILOVER, /* the subject is the dead node */
	VMQ_EVENT_HEALTH, /* the verdict changed, and the subject is the cause; or an export recovered */
	VMQ_EVENT_LOSS, /* the subject is the queue, and the count its lost messages */
	VMQ_EVENT_RELOAD,
	VMQ_EVENT_CHANGE, /* the subject is the command and who gave it */
	VMQ_EVENT_LOGIN, /* a login at the console has failed (count 1), or refusals of clients begin */
	VMQ_EVENT_DENIAL, /* denials of messages or subscriptions begin; the subject is the client */
	VMQ_N_EVENT_KINDS,
} VmqEventKind;

/*
 * `level` is VMQ_LOG_INFO, VMQ_LOG_WARN or VMQ_LOG_ERROR. `subject` may be NULL, and `count` 0.
 * People see only the text, so it repeats both. It is cut at 400 bytes, and never has passwords or
 * payloads. Except for losses, a long series of events with one subject and a count is summed into one.
 * An event about another node is shown once if several nodes record its text at about the same time.
 *
 * Threads: any. It takes a lock and searches a list, so do not call it for each message.
 */
VMQ_EXPORT void vmq_timeline_add(VmqEventKind kind, VmqLogLevel level, const char *subject,
                                 uint64_t count, const char *format, ...) G_GNUC_PRINTF(5, 6);

/*
 * Reads the timeline and the charts from a file in this folder, and keeps them there. Failures are
 * only logged. Call it in init().
 */
VMQ_EXPORT void vmq_history_open(const char *folder);

/* The process is about to end. Blocks until that file is written. Threads: control. */
VMQ_EXPORT void vmq_history_close(void);
