/* SPDX-License-Identifier: Apache-2.0 */
/*
 * core_fixture.h - starts and stops the workers, the core and the sessions, without any network
 *
 * The test program itself is worker 0.
 */
#pragma once

#include "core/common/core.h"
#include "core/common/hooks.h"
#include "core/deliver.h"
#include "core/flow/throttle.h"
#include "core/publish.h"
#include "messages.h"
#include "route/cache.h"
#include "session/dead_letters.h"
#include "session/session.h"
#include "turn.h"

static inline Limits
fixture_limits(void)
{
	return (Limits){.max_inflight = 32,
	                .receive_maximum = 32,
	                .max_queued_messages = 100,
	                .max_unsent_bytes = 1 << 20,
	                .max_handover_bytes = 1 << 20,
	                .session_expiry_max_s = UINT32_MAX,
	                .retained_available = true};
}

static inline void
fixture_start(unsigned n_workers)
{
	Limits limits = fixture_limits();

	core_start(n_workers, &limits, 0);
	throttle_client = session_set_throttled;
	sessions_start_groups();
	workers_start(n_workers);
	dead_letters_start(session_add, session_end);
}

static inline void
fixture_set_limits(const Limits *limits)
{
	core_set_limits(limits);
	turn_once();
}

static inline void
fixture_clear_worker(void *unused)
{
	(void) unused;
	sessions_end_all();
	sessions_free();
	route_cache_clear();
}

static inline void
fixture_do_nothing(void *unused)
{
	(void) unused;
}

/*
 * Returns when every worker has processed the mail that was sent to it before, and this worker the
 * mail that resulted from that. Mailboxes keep the order.
 */
static inline void
fixture_process_mail(void)
{
	turn_once();
	for (unsigned i = 0; i < vmq_workers(); i++)
		turn_on(i, fixture_do_nothing, NULL);
	turn_once();
}

static inline void
fixture_stop(void)
{
	for (unsigned i = 1; i < vmq_workers(); i++)
		turn_on(i, fixture_clear_worker, NULL);
	fixture_clear_worker(NULL);
	turn_once();
	workers_stop();
	core_stop();
}

/* Publishes without a session. */
static inline VmqReason
fixture_publish(const char *topic, const char *payload, uint8_t qos)
{
	VmqDraft draft = draft_of(topic, payload, qos);

	return publish_submit(&draft);
}

static inline VmqReason
fixture_retain(const char *topic, const char *payload, uint8_t qos)
{
	VmqDraft draft = draft_of(topic, payload, qos);

	draft.retain = true;
	return publish_submit(&draft);
}
