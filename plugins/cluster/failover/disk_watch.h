/* SPDX-License-Identifier: Apache-2.0 */
/*
 * disk_watch.h - tells the agent when work waits for this node's disk, and probes that disk (speed.h)
 *
 * Owner:   the member.        Threads: control.
 */
#pragma once

#include "failover/agent.h"

#include <vibemq/plugin.h>

typedef struct DiskWatch DiskWatch;

typedef enum { DISK_REPLICAS, DISK_SEGMENTS, DISK_JOURNAL, N_DISK_WORKS } DiskWork;

DiskWatch *disk_watch_new(VmqHost *host);     /* in init() */
void       disk_watch_free(DiskWatch *watch); /* waits for a probe */

/* Around each request to the disk, except for DISK_JOURNAL. */
void disk_watch_begin(DiskWatch *watch, DiskWork work);
void disk_watch_end(DiskWatch *watch, DiskWork work);

/* The broker is about to write its journal up to this position. */
void disk_watch_note_commit(DiskWatch *watch, uint64_t end);

void disk_watch_probe(DiskWatch *watch);              /* see AgentOps */
void disk_watch_tick(DiskWatch *watch, Agent *agent); /* before each agent_tick() */
