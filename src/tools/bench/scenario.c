/* SPDX-License-Identifier: Apache-2.0 */
/* scenario.c - the scenarios of vibemq-bench: which clients there are, and what they do when */
#include "tools/bench/scenario.h"

#include "mqtt/encode.h"

/* ---- phases that several scenarios have ---- */

static void
add_stage(Result *result, const char *name, uint64_t count, const Measurement *measured,
          bool fills_broker)
{
	g_assert(result->n_stages < RESULT_MAX_STAGES);
	result->stages[result->n_stages++] = (Stage){name, count, *measured, fills_broker};
}

static bool
are_ready(Run *run)
{
	return run_counters(run).ready == run->n_ready_expected;
}

/* Connects all clients that were added, and lets them subscribe. */
static bool
connect_all(Run *run)
{
	PhaseEnd end = run_phase(run, &(Phase){.name = "connecting", .is_done = are_ready});

	if (end == PHASE_STALLED)
		run_fail(run, "the broker does not answer: %u clients are waiting",
		         (unsigned) (run->n_ready_expected - run_counters(run).ready));
	return end == PHASE_DONE;
}

static void
set_measuring(Run *run, bool is_measuring)
{
	for (unsigned i = 0; i < run->n_loops; i++)
		run->loops[i].is_measuring = is_measuring;
}

/* Moves the latencies of all loops into the result. */
static void
take_latencies(Run *run, Result *result)
{
	histogram_clear(&result->latency);
	for (unsigned i = 0; i < run->n_loops; i++) {
		histogram_merge(&result->latency, &run->loops[i].latency);
		histogram_clear(&run->loops[i].latency);
	}
}

/* Connects clients that do nothing else, and stay. */
static bool
connect_idle(Run *run, unsigned n, const char *stage, Result *result)
{
	if (n == 0)
		return true;
	run_add_idle(run, n);
	set_measuring(run, true);

	Measurement measured = run_start_measurement(run);
	bool        is_connected = connect_all(run);

	run_end_measurement(run, &measured);
	set_measuring(run, false);
	take_latencies(run, result);
	add_stage(result, stage, n, &measured, true);
	return is_connected;
}

static void
send_probes(Loop *loop)
{
	for (unsigned i = 0; i < loop->n_publishers; i++)
		publisher_probe(loop->publishers[i]);
}

static bool
have_probes_arrived(Run *run)
{
	return __atomic_load_n(&run->n_probed, __ATOMIC_ACQUIRE) == run->n_publishers;
}

/* Waits until each publisher reaches all its subscribers. In a cluster that may take a while. */
static bool
probe(Run *run)
{
	const Phase phase = {
		.name = "probing", .is_done = have_probes_arrived, .on_tick = send_probes};

	for (unsigned i = 0; i < run->n_publishers; i++)
		run->n_probed += run->publishers[i].n_probe_receivers == 0;

	PhaseEnd end = run_phase(run, &phase);

	if (end == PHASE_STALLED)
		run_fail(run, "messages of %u of %u publishers do not reach their subscribers",
		         run->n_publishers - run->n_probed, run->n_publishers);
	return end == PHASE_DONE;
}

static void
give_up_old_messages(Loop *loop)
{
	int64_t patience_ns = (int64_t) (loop->run->plan->patience_s * 1e9);

	for (unsigned i = 0; i < loop->n_publishers; i++)
		publisher_give_up(loop->publishers[i], patience_ns);
}

static bool
is_all_published(Run *run)
{
	Counters now = run_counters(run);
	uint64_t n_messages = 0;

	for (unsigned i = 0; i < run->n_publishers; i++)
		n_messages += run->publishers[i].n_messages;
	return now.published == n_messages &&
	       (run->plan->qos == 0 || now.acknowledged == n_messages);
}

static bool
is_all_received(Run *run)
{
	Counters now = run_counters(run);

	return now.received >= now.expected &&
	       (run->plan->qos == 0 || now.acknowledged == now.published);
}

/* Publishes everything, while nobody receives it. */
static PhaseEnd
publish_all(Run *run, const char *name)
{
	const Phase phase = {
		.name = name, .is_done = is_all_published, .on_tick = give_up_old_messages};

	run_start_publishing(run);

	PhaseEnd end = run_phase(run, &phase);

	run->is_publishing = false;
	if (end == PHASE_STALLED)
		run_fail(run, "the broker does not acknowledge the messages that it should store");
	return end;
}

static void
disconnect_subscribers(Run *run)
{
	for (unsigned i = 0; i < run->n_subscribers; i++)
		client_disconnect(&run->subscribers[i].client);
}

static void
reconnect_subscribers(Run *run, bool has_persistent_session)
{
	for (unsigned i = 0; i < run->n_subscribers; i++) {
		Client *client = &run->subscribers[i].client;

		client->has_persistent_session = has_persistent_session;
		run_reconnect(run, client);
	}
}

/* Connecting without a persistent session deletes the sessions in the broker. */
static void
end_sessions(Run *run)
{
	disconnect_subscribers(run);
	reconnect_subscribers(run, false);
	connect_all(run);
}

/* ---- fan-in, fan-out, pairs, topics, subscriptions: continuous load ---- */

static bool
is_all_done(Run *run)
{
	return is_all_published(run) && is_all_received(run);
}

static bool
measure_traffic(Run *run, Result *result)
{
	const bool  has_end = run->plan->n_messages > 0;
	const Phase phase = {
		.name = "measuring",
		.most_s = has_end ? 0 : run->plan->duration_s,
		.is_done = has_end ? is_all_done : NULL,
		.on_tick = give_up_old_messages,
	};

	set_measuring(run, true);
	result->measured = run_start_measurement(run);

	PhaseEnd end = run_phase(run, &phase);

	run_end_measurement(run, &result->measured);
	set_measuring(run, false);
	result->has_measured = true;
	take_latencies(run, result);
	return end != PHASE_FAILED;
}

static void
run_traffic(Run *run, Result *result)
{
	const Phase warm_up = {
		.name = "warming up",
		.most_s = run->plan->n_messages > 0 ? 0 : run->plan->warmup_s,
		.on_tick = give_up_old_messages,
	};
	const Phase drain = {
		.name = "draining",
		.is_done = is_all_received,
		.on_tick = give_up_old_messages,
	};
	PhaseEnd end = PHASE_FAILED;

	run_add_subscribers(run);
	for (unsigned i = 0; i < run->n_subscribers; i++)
		run->subscribers[i].client.has_persistent_session = run->plan->is_persistent;
	run_add_publishers(run);
	if (!connect_all(run) || !probe(run))
		return;
	run_start_publishing(run);
	if ((warm_up.most_s == 0 || run_phase(run, &warm_up) != PHASE_FAILED) &&
	    measure_traffic(run, result)) {
		run->is_publishing = false;
		end = run_phase(run, &drain);
	}
	result->lost = run_count_lost(run);
	if (run->plan->is_persistent && end != PHASE_FAILED)
		end_sessions(run);
}

/* ---- backlog: messages are queued for subscribers that are disconnected, and then drained ---- */

static void
run_backlog(Run *run, Result *result)
{
	const Phase drain = {.name = "draining", .is_done = is_all_received};
	Measurement measured;
	PhaseEnd    end;

	run_add_subscribers(run);
	for (unsigned i = 0; i < run->n_subscribers; i++)
		run->subscribers[i].client.has_persistent_session = true;
	run_add_publishers(run);
	if (!connect_all(run) || !probe(run))
		return;
	disconnect_subscribers(run);

	run->times_acks = true;
	set_measuring(run, true);
	measured = run_start_measurement(run);
	end = publish_all(run, "queueing");
	run_end_measurement(run, &measured);
	set_measuring(run, false);
	take_latencies(run, result);
	add_stage(result, "queued", measured.counters.expected, &measured, true);
	if (end != PHASE_DONE)
		return;

	reconnect_subscribers(run, true);
	measured = run_start_measurement(run);
	end = run_phase(run, &drain);
	run_end_measurement(run, &measured);
	add_stage(result, "drained", measured.counters.received, &measured, false);
	if (end == PHASE_FAILED)
		return;
	result->lost = run_count_lost(run);
	end_sessions(run);
}

/* ---- retained: messages are retained, drained by subscribers with "#", and deleted ---- */

static bool
have_pongs_arrived(Run *run)
{
	return run_counters(run).pongs >= run->n_pongs_expected;
}

/*
 * Publishes one message to each topic and waits until the broker has processed them. With QoS 0
 * the answer to a ping shows this, as it was sent after all messages of the publisher.
 */
static bool
publish_retained(Run *run)
{
	const Phase answer = {.name = "publishing", .is_done = have_pongs_arrived};
	PhaseEnd    end = publish_all(run, "publishing");

	if (run->plan->qos == 0 && end == PHASE_DONE) {
		for (unsigned i = 0; i < run->n_publishers; i++) {
			Client *client = &run->publishers[i].client;

			mqtt_encode_pingreq(&client->loop->out);
			client_send(client);
		}
		run->n_pongs_expected += run->n_publishers;
		end = run_phase(run, &answer);
		if (end == PHASE_STALLED)
			run_fail(run, "the broker does not answer a ping after retained messages");
	}
	return end == PHASE_DONE;
}

static uint64_t
count_retained_deliveries(const Run *run)
{
	return (uint64_t) run->plan->n_topics * run->plan->n_subscribers;
}

static bool
is_retained_received(Run *run)
{
	return run_counters(run).received >= count_retained_deliveries(run);
}

static void
run_retained(Run *run, Result *result)
{
	const Phase drain = {.name = "draining", .is_done = is_retained_received};
	uint64_t    expected = count_retained_deliveries(run);
	Measurement measured;
	PhaseEnd    end;

	run_add_publishers(run);
	if (!connect_all(run))
		return;

	measured = run_start_measurement(run);

	bool is_stored = publish_retained(run);

	run_end_measurement(run, &measured);
	add_stage(result, "stored", measured.counters.published, &measured, true);
	if (!is_stored)
		return;

	run_add_subscribers(run);
	measured = run_start_measurement(run);
	end = run_phase(run, &drain);
	run_end_measurement(run, &measured);
	add_stage(result, "drained", measured.counters.received, &measured, false);
	result->lost = expected - MIN(run_counters(run).received, expected);
	run->loops[0].counters.expected += expected;
	if (end == PHASE_FAILED)
		return;

	/* Delete the messages, so that the same broker can be measured again. */
	for (unsigned i = 0; i < run->n_publishers; i++)
		publisher_start_clearing(&run->publishers[i]);
	disconnect_subscribers(run);
	measured = run_start_measurement(run);
	publish_retained(run);
	run_end_measurement(run, &measured);
	add_stage(result, "cleared", measured.counters.published, &measured, false);
}

void
scenario_run(Run *run, Result *result)
{
	const Plan *plan = run->plan;

	if (plan->scenario == SCENARIO_CONNECT)
		connect_idle(run, plan->n_connections, "connected", result);
	else if (!connect_idle(run, plan->n_idle, "idle", result))
		return;
	else if (plan->scenario == SCENARIO_BACKLOG)
		run_backlog(run, result);
	else if (plan->scenario == SCENARIO_RETAINED)
		run_retained(run, result);
	else
		run_traffic(run, result);
}
