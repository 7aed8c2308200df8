/* SPDX-License-Identifier: Apache-2.0 */
/*
 * missed.h - gives a shared group the kept messages (early.h) from times without a known member
 *
 * Each name has a position among them, which advances while a peer has members. The broker knows
 * which of the messages the group had when they were published. A member that is new cannot be told
 * from one that has moved, so it gets them, too. Nothing is copied before that: clients can make
 * groups at will.
 *
 * The journal has the names as long as the messages: each is a filter of their sink, without its $.
 * That sink gets every message anyway. After a restart these groups count as served.
 *
 * Owner:   early.c.        Threads: control.
 * Memory:  the names of all groups since the first message.
 */
#pragma once

#include "relay/common/shared.h"
#include "relay/outgoing/spool.h"

/* It borrows the spool. */
Missed *missed_new(const Cluster *cluster, const Spool *kept);
void    missed_free(Missed *missed);

/* A filter that the journal has for the sink. */
void missed_restore(Missed *missed, const char *filter);

/* The journal is restored, and keeps this sink. The groups that it had have missed nothing. */
void missed_start(Missed *missed, VmqAddr sink);

/* A message was added to the spool. */
void missed_count(Missed *missed);

/* Then for each message: groups may have been told since it left its worker. */
void missed_offer(Missed *missed, VmqMsg *msg);

/* Whether a group needs another walk. */
bool missed_is_due(const Missed *missed);

/* The following accept NULL. */

/* A group has members on this node, so later messages reach it. */
void missed_note_local(Missed *missed, const char *group);

/* The broker was told whether another node has members. */
void missed_note_remote(Missed *missed, const char *group, bool has_members);

/*
 * Serves these groups, which may walk the whole spool. A walk ends when it has given as much as a
 * spool holds. The second function does nothing during a pause after each walk.
 */
void missed_give(Missed *missed);
void missed_give_if_rested(Missed *missed);
