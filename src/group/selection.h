/* SPDX-License-Identifier: Apache-2.0 */
/*
 * selection.h - which members may get each waiting job, and how far each has got in the queue
 *
 * The queue takes a job only if some member may read it, connected or not. A job goes only to a member that may
 * read it. Meanwhile the other members *skip* it, and get the jobs behind it. The queue has the limits of the
 * member with the highest ones. Members also skip a job that exceeds their Maximum Packet Size, but not another member's.
 *
 * In a *keyed* group (by_publisher, by_topic) a job goes only to the owner of its key. While that has no room, the others
 * skip the job, too (key_index.h). In a cluster, any group with at most one connected member counts as keyed here.
 *
 * The plugins are asked by a member's names (route/membership.h), so they do not know the rights of its token. The
 * member's session has the last word, and returns a job that it may not read (session/rights/withhold.c).
 *
 * Owner:   a GroupScheduler.   Threads: its worker.
 */
#pragma once

#include "core/common/limits.h"
#include "core/message/message.h"
#include "group/key_index.h"
#include "queue/queue.h"
#include "route/dispatch.h"

/* Of a keyed group. To take a job from among them costs time in proportion. */
#define MOST_SKIPPED 16000

typedef struct MemberSelection MemberSelection;

/* `filter` is the name of the group, and has to outlast the result. */
MemberSelection *selection_new(uint32_t group, const char *filter);
void             selection_free(MemberSelection *selection);

/*
 * Precedes the functions below: the members or the rules may have changed. After new rules, members look at their
 * skipped jobs again, unless these are more than the queue has in memory.
 */
void selection_update(MemberSelection *selection, uint64_t n_in_memory);

/* Whether any member may. `is_new`: the plugins count a denial. */
bool selection_may_read(const MemberSelection *selection, const VmqMsg *msg, bool is_new);

/* The different limits of the members; NULL after the last. There are none if those of the group apply. */
const ClientLimits *selection_get_limits(const MemberSelection *selection, unsigned i);

/* ---- a pass through the queue; a `place` counts from its front ---- */

#define SELECTION_BUSY UINT64_MAX

void selection_begin_pass(MemberSelection *selection); /* nobody is known to be busy */

/* The first job that a member which is not busy has not skipped; or SELECTION_BUSY. */
uint64_t selection_next(MemberSelection *selection);

/* Finds the member that gets the job at selection_next(). False: there is none, and members skip it or wait there. */
bool selection_assign(MemberSelection *selection, uint64_t place, VmqMsg *msg, Matches *matches);

/* The same for a job with QoS 0 that is not in the queue. Its member need not have room. */
bool selection_assign_released(const MemberSelection *selection, VmqMsg *msg, Matches *matches);

void selection_set_busy(MemberSelection *selection,
                        uint64_t         place); /* the members that wait there */

/* `n` jobs from there on have left the queue. */
void selection_note_removal(MemberSelection *selection, uint64_t place, uint64_t n);
void selection_rewind(MemberSelection *selection); /* the order of the queue has changed */

/* The waiting jobs that idle members here cannot take. The load that other nodes are told leaves them out. */
uint64_t selection_count_skipped(const MemberSelection *selection);

QueueSize selection_count_postponed(const MemberSelection *selection); /* see retry.h */

bool
selection_is_selective(const MemberSelection *selection); /* a connected member may not read all */
bool selection_is_keyed(const MemberSelection *selection);

/* Whether a member may read nothing, or none of the former ones may read anything. */
bool selection_lacks_rights(const MemberSelection *selection);

/* Whether a member on this node has skipped this job because it may not read it. */
bool selection_is_denied_here(const MemberSelection *selection, uint64_t place, const VmqMsg *msg);

/* Whether a member that has skipped the jobs up to `place` could get the message. */
bool selection_has_taker_behind(const MemberSelection *selection, uint64_t place,
                                const VmqMsg *msg);

/* Notes for this pass, and logs, that members with room cannot skip more jobs than these. */
void selection_set_blocked(MemberSelection *selection, uint64_t n_skipped);
bool selection_is_blocked(const MemberSelection *selection);

/* ---- only for a keyed group; see ordering.h ---- */

/* Members on this node get no job with a later stamp, unless it is about to expire. Such a job is *held*. */
void selection_set_limit(MemberSelection *selection, VmqStamp limit);
bool selection_has_held(const MemberSelection *selection); /* since the limit was set */

/* Whether a held job is known to belong to a member that lacks work (dispatch_lacks_work()). */
bool selection_has_held_for_idle(const MemberSelection *selection);

/* A pass may not reach a new job, so this looks whether it is held. */
void selection_note_arrival(MemberSelection *selection, const VmqMsg *msg);

const KeyIndex *selection_get_keys(const MemberSelection *selection); /* of the skipped jobs */

void selection_note_insertion(MemberSelection *selection, uint64_t place, VmqMsg *msg);
