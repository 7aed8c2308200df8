/* SPDX-License-Identifier: Apache-2.0 */
/*
 * disk_watch.h - measures this node's disk, to tell whether it is slow (speed.h) or has room
 *
 * Owner: the Member (member.h). Threads: the control (main) thread.
 */
#pragma once

#include "agent/agent.h"

#include <vibemq/plugin.h>

typedef struct DiskWatch DiskWatch;

typedef enum { DISK_REPLICAS, DISK_SEGMENTS, DISK_JOURNAL, N_DISK_WORKS } DiskWork;

/* Creates the watch, and registers its metric. Call it in the plugin's init(). */
DiskWatch *disk_watch_new(VmqHost *host);

/* Frees the watch. It blocks until a running probe has ended. */
void disk_watch_free(DiskWatch *watch);

/* Call these before and after each write. For DISK_JOURNAL, use disk_watch_note_commit(). */
void disk_watch_begin(DiskWatch *watch, DiskWork work);
void disk_watch_end(DiskWatch *watch, DiskWork work);

/* Starts to time a journal write up to position `end`. The watch detects when it is on disk. */
void disk_watch_note_commit(DiskWatch *watch, uint64_t end);

/* Starts a probe on a background thread. This implements AgentOps.probe_disk. */
void disk_watch_probe(DiskWatch *watch);

/*
 * Tells the agent about delayed writes, a finished probe and the free space. Call it before each
 * agent_tick(). `do_messages_wait` means that a peer's messages wait for room in this journal.
 */
void disk_watch_tick(DiskWatch *watch, Agent *agent, bool do_messages_wait);
