/* SPDX-License-Identifier: Apache-2.0 */
/* ended_group.c - turns the jobs of a shared group that has ended into dead letters */
#include "session/groups/ended_group.h"

#include "core/memory/memory.h"
#include "journal/journal.h"
#include "mqtt/packet.h"
#include "queue/cache.h"
#include "queue/totals.h"
#include "route/dispatch.h"
#include "segment/store.h"
#include "session/dead_letters.h"
#include "session/outcomes/pace.h"
#include "session/outcomes/report.h"

#include <vibemq/log.h>

#define JOBS_AT_ONCE  1000
#define BYTES_AT_ONCE (UINT64_C(4) << 20)

/* A letter is at most so much larger than its job. */
#define LABEL_BYTES 128

#define STEP_MS  2
#define RETRY_MS 1000

bool
ended_group_may_keep(const char *group)
{
	if (core.is_stopping && !journal_is_open())
		return false;
	return (journal_outlives_broker() ||
	        queue_get_totals().memory_bytes < memory_get_size() / 2) &&
	       dead_letters_admit_ended_group(group);
}

bool
ended_group_keep_job(const Session *holder, const char *group, const Delivery *job, bool was_sent,
                     QueueSize *kept)
{
	if (job->msg->qos == 0 || !dead_letters_keep_job(group, job->msg, kept))
		return false;
	if (kept->n == 1)
		vmq_warn_limited(1000, "session",
		                 "the last member of group=%s has gone, so its jobs become dead "
		                 "letters; \"vibemqctl dead-letters resend NAME\" sends them again",
		                 group);
	vmq_counter_add(core.counters.jobs_given_up, 1);
	outcome_report(holder, job,
	               (VmqOutcome){VMQ_OUTCOME_SESSION_ENDED, .why = "it has become a dead letter",
	                            .was_sent = was_sent});
	return true;
}

/* Returns false if the first job gets no letter now: the disk lacks room, or the broker has just begun to stop. */
static bool
take_first_job(Session *session, const Delivery *job, QueueSize *kept)
{
	if (msg_is_expired(job->msg, vmq_now_ms()))
		queue_drop_at(&session->queue, 0, DROP_EXPIRED);
	else if (job->msg->qos == 0 || msg_bytes(job->msg) + LABEL_BYTES > MQTT_MAX_REMAINING)
		queue_drop_at(&session->queue, 0, DROP_WITH_GROUP);
	else if (ended_group_keep_job(session, session->id, job, false, kept))
		scheduler_remove_first(session->rare->scheduler);
	else
		return false;
	return true;
}

int64_t
ended_group_keep_some(Session *session, QueueSize *kept)
{
	Queue          *queue = &session->queue;
	uint64_t        bytes_before = kept->bytes;
	const Delivery *job;

	/* The queue is about to go to another node, or into the journal. */
	if (!dispatch_is_open(core.router) || segments_get_mode() == VMQ_SEGMENTS_PASS)
		return RETRY_MS;
	if (cache_has_backlog() || (!core.is_stopping && outcomes_must_wait()) ||
	    (kept->n > 0 && !journal_is_safe(session->unit)))
		return journal_is_stalled() ? RETRY_MS : STEP_MS;
	for (unsigned n = 0; n < JOBS_AT_ONCE && kept->bytes - bytes_before < BYTES_AT_ONCE &&
	                     (job = queue_peek(queue, 0)) != NULL;
	     n++) {
		if (take_first_job(session, job, kept))
			continue;
		if (!dispatch_is_open(core.router))
			return RETRY_MS;
		vmq_warn_limited(10000, "session",
		                 "%" G_GUINT64_FORMAT
		                 " messages for group=%s are lost, as its last "
		                 "member has gone and the disk has no room for more dead letters",
		                 queue_size(queue).n, session->id);
		queue_drop(queue, QUEUE_EVERYTHING, DROP_WITH_GROUP);
	}
	if (journal_is_open())
		session->unit = journal_unit();
	if (queue_is_empty(queue) || queue_peek(queue, 0) != NULL)
		return STEP_MS;
	queue_fetch(queue); /* the block that it reads causes the next call */
	return RETRY_MS;
}
