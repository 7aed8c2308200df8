/* SPDX-License-Identifier: Apache-2.0 */
/*
 * ended_group.h - turns the jobs of a shared group that has ended into dead letters
 *
 * MQTT ends a shared subscription with the session of its last member. Its publishers have had their
 * acknowledgements, so the jobs are kept for the operator. Their outcome is still VMQ_OUTCOME_SESSION_ENDED.
 *
 * In each function, `kept` is that of dead_letters_keep_job().
 *
 * Threads: the worker of the session.
 */
#pragma once

#include "session/session_priv.h"

/* For the jobs that get no letter. */
#define DROP_WITH_GROUP                                                         \
	((DropReason){"its group has ended", core.counters.dropped_with_member, \
	              VMQ_OUTCOME_SESSION_ENDED})

/* False: the node has no room for the letters of this group, so its jobs are lost. */
bool ended_group_may_keep(const char *group);

/* Copies a job that `holder` has, and reports its outcome. The caller removes it. False: it has no letter. */
bool ended_group_keep_job(const Session *holder, const char *group, const Delivery *job,
                          bool was_sent, QueueSize *kept);

/* Moves some jobs out of a group queue. Returns the milliseconds until the next call, if it is not empty then. */
int64_t ended_group_keep_some(Session *session, QueueSize *kept);
