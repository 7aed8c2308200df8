/* SPDX-License-Identifier: Apache-2.0 */
/*
 * scheduler.h - decides which job in the queue of a shared group goes to which member, and when
 *
 * A *job* is a message for a shared group. It waits in the group's queue if no member has room for it
 * (route/dispatch.h). A *pass* goes through that queue, and gives jobs to members until all of them are busy. The
 * scheduler asks for a pass with `on_due`, and so does the router when a member has room again or the members change.
 *
 * A job waits although a member has room if:
 *
 *	that member may not read it                select_takers() in selection.c
 *	it is too large for that member            let_small_skip() in selection.c
 *	its key belongs to a busy member           assign_by_key() in selection.c
 *	it or an older job of its key has failed   retries_postpone()
 *	members are returning to a backlog         ARRIVAL_MS
 *	too many jobs before it were skipped       MOST_SKIPPED in selection.h, and read_segment()
 *	its segment is still being read            queue_fetch()
 *	an older job is on its way to a member     n_older in route/dispatch.c
 *	another node may have an older job         merge.h; SETTLE_MS in route/dispatch.c
 *	the queue is about to leave this node      dispatch_pause_queue()
 *
 * The owner of the queue applies its limits. It adds new jobs at the back, and may drop any job; the scheduler has to
 * hear of both. All other changes go through the functions here, which keep the scheduler's state in step.
 *
 * This is the only header for the rest of the broker, besides former_members.h and ordering.h. Behind it are:
 *
 *	selection.h    which members may get a job, and how far each of them has got in the queue
 *	key_index.h    in a group with by_publisher or by_topic, the member for which each skipped job waits
 *	retry.h        jobs that have come back several times, and are postponed
 *	merge.h        in a cluster, how long members wait for the older jobs of other nodes
 *
 * Owner:   the session that has the group's queue (session/groups/group_queue.c).   Threads: its worker.
 */
#pragma once

#include "core/common/limits.h"
#include "queue/queue.h"
#include "route/matches.h"

#include <internal/bounds.h>

/*
 * How long jobs wait for a member that is missing. That member may be on its way from one node to another, or come
 * later in a backup.
 */
#define GROUP_LINGER_MS 60000

typedef struct GroupScheduler GroupScheduler;

/*
 * `group` is the group's number in the router, and `filter` its name. The queue and the name must outlast the result.
 * `on_due` asks for a call of scheduler_run() at the end of the turn.
 */
GroupScheduler *scheduler_new(Queue *queue, uint32_t group, const char *filter,
                              void (*on_due)(Queue *queue));
void            scheduler_free(GroupScheduler *self); /* the jobs stay in the queue */

/*
 * Makes a pass, as far as the turn has steps left. Members on this worker get their jobs at once, and may return some
 * before the pass ends. Returns whether the queue has shrunk.
 */
bool scheduler_run(GroupScheduler *self);

/* ---- changes that the owner makes ---- */

/* Whether a new job is to be queued: some member, connected or not, may read it. A refusal counts as a denial. */
bool scheduler_accepts(GroupScheduler *self, const VmqMsg *msg);

/* Jobs may have been added at the back. The router then lets no newer job overtake them. */
void scheduler_note_growth(GroupScheduler *self);

void scheduler_note_loss(GroupScheduler *self, const QueueLoss *loss); /* for QueueOps.on_lost */

/* For QueueOps.on_insert. */
void scheduler_note_insertion(GroupScheduler *self, uint64_t place, VmqMsg *msg);

void scheduler_hear_bound(GroupScheduler *self, const char *node, VmqNodeBound heard);

/* ---- changes that the scheduler makes; scheduler_note_growth() and a pass follow them ---- */

/* A member has left this job, so it goes to the front. */
void scheduler_add_returned(GroupScheduler *self, Delivery job);

/*
 * The group's queue on another node had these. A merged group that cannot sort them in puts them behind all jobs
 * that are here, because these include the older ones that the other node has sent in advance.
 */
void scheduler_add_moved(GroupScheduler *self, Delivery job);
void scheduler_add_moved_segments(GroupScheduler *self, const ImageSession *stored);

/*
 * Whether a new job with QoS 0 has to wait: for one of its key, or for jobs whose keys are not known here.
 * Earlier ones that need not wait any more may be released first.
 */
bool scheduler_blocks(GroupScheduler *self, const VmqMsg *msg);

/* Gives a new job with QoS 0 to its member at once, or all such jobs that the queue has in memory. */
void scheduler_release(GroupScheduler *self, Delivery job);
void scheduler_release_qos0(GroupScheduler *self);

/* The member that was the last one to unsubscribe. */
typedef struct {
	Match     grant;
	QueueSize room; /* in its own queue */
} LastMember;

/* Gives it the oldest jobs that fit, unless the queue has segments. */
void scheduler_give_backlog(GroupScheduler *self, LastMember member);

/* Removes the first job, which the caller has kept elsewhere. It must be in memory. */
void scheduler_remove_first(GroupScheduler *self);

/* ---- questions ---- */

/* Returns NULL unless the group is merged (vmq_group_is_merged()), and this is a cluster. Accepts NULL. */
struct Ordering *scheduler_get_ordering(const GroupScheduler *self);

uint32_t scheduler_get_group(const GroupScheduler *self);
bool     scheduler_is_merged(const GroupScheduler *self);
uint32_t scheduler_count_postponed(const GroupScheduler *self);

/* Whether a member of a keyed group could skip all jobs of the queue, and one more. */
bool scheduler_can_skip_all(const GroupScheduler *self);

/* Whether members have lost the right to read the group's jobs. */
bool scheduler_lacks_rights(GroupScheduler *self);

/* Whether a member that has skipped the jobs up to this place in the queue could get the message. */
bool scheduler_has_taker_behind(const GroupScheduler *self, uint64_t place, const VmqMsg *msg);

/* The different limits of the members, from 0 on; NULL after the last. There are none if the group's own apply. */
const ClientLimits *scheduler_get_member_limits(const GroupScheduler *self, unsigned i);

/*
 * A copy of a job for the group `filter`, after a member has refused it. Copies count their refusals, also from node to
 * node, because perhaps no member may read the job.
 */
VmqMsg *scheduler_copy_refused(const VmqMsg *msg, const char *filter);
