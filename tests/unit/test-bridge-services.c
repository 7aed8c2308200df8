/* SPDX-License-Identifier: Apache-2.0 */
/* A bridge keeps to the rates of AWS IoT Core and Azure Event Grid. */
#include "bridge_sim.h"

#include "forward/pace.h"
#include "forward/spacing.h"

static void
setup_service(Service service)
{
	RemoteSettings settings = {.service = service,
	                           .protocol = MQTT_V3_1_1,
	                           .max_qos = 2,
	                           .may_retain = true,
	                           .max_inflight = WINDOW};

	setup(ignores_if_forbidden);
	sim.terms = handshake_terms_there(&(MqttConnack){0}, &settings, &(Level){0});
	connect_both();
}

START_TEST(azure_has_64_kb_in_flight_or_one_larger_message)
{
	setup_service(SERVICE_AZURE);
	for (unsigned i = 0; i < 6; i++)
		publish("a", i == 4 ? 100000 : 20000, 1, false);
	for (unsigned n = 3; n <= 6; n++) {
		run_for(STEP_MS); /* one round trip */
		ck_assert_uint_eq(count_taken(), n);
	}
	teardown();
}
END_TEST

START_TEST(a_large_message_that_azure_ignores_does_not_stop_the_others)
{
	setup_service(SERVICE_AZURE);
	publish("!a", 100000, 1, false);
	publish("b", 100000, 1, false);
	run_for(2 * MINUTE);
	ck_assert_uint_eq(count_taken(), 1);
	ck_assert_uint_eq(sim.relay->n_own_drops, 1);
	teardown();
}
END_TEST

/* Each topic gets two messages in a row, twice a second. */
START_TEST(aws_retains_one_message_per_topic_and_second_and_no_backlog_grows)
{
	enum { N_TOPICS = 15, ROUND = 2 * N_TOPICS, N_ROUNDS = 33, ROUND_MS = 500 };
	int64_t retained_ms[N_TOPICS] = {0};

	setup_service(SERVICE_AWS);
	for (unsigned i = 0; i < N_ROUNDS * ROUND; i++) {
		publish((char[]){(char) ('a' + i % ROUND / 2), '\0'}, 10, 1, true);
		if (sim.n_jobs % ROUND == 0)
			run_for(ROUND_MS);
	}
	run_for(INT64_C(2) * SPACING_MS);
	ck_assert_uint_eq(count_taken(), sim.n_jobs);
	for (unsigned i = 1; i < sim.n_jobs; i++) {
		const Job *job = &sim.jobs[i];
		int64_t   *last_ms = &retained_ms[job->topic[0] - 'a'];

		ck_assert_int_ge(job->taken_ms, job[-1].taken_ms);
		ck_assert(job->taken_retain || i < sim.n_jobs - ROUND || i % 2 == 0);
		ck_assert_int_le(job->taken_ms - *last_ms, SPACING_STALE_MS + 2 * SPACING_MS);
		if (!job->taken_retain)
			continue;
		ck_assert_int_ge(job->taken_ms - *last_ms, 1000);
		*last_ms = job->taken_ms;
	}
	teardown();
}
END_TEST

START_TEST(aws_retains_a_topic_now_and_then_during_a_long_backlog)
{
	unsigned n_retained = 0;

	setup_service(SERVICE_AWS);
	for (unsigned i = 0; i < 700; i++) /* for eight seconds */
		publish("a", 10, 1, true);
	run_for(10000);
	for (unsigned i = 0; i < sim.n_jobs; i++)
		n_retained += sim.jobs[i].taken_retain;
	ck_assert(count_taken() == sim.n_jobs && sim.jobs[sim.n_jobs - 1].taken_retain);
	ck_assert_uint_eq(n_retained, 2);
	teardown();
}
END_TEST

START_TEST(aws_gets_512_kib_in_a_second)
{
	setup_service(SERVICE_AWS);
	for (unsigned i = 0; i < 200; i++)
		publish("a", i % 3 == 0 ? 128 * 1024 : 10000, 1, false);
	run_for(30000);
	ck_assert_uint_eq(count_taken(), sim.n_jobs);
	for (unsigned i = 0; i < sim.n_jobs; i++) {
		const Job *first = &sim.jobs[i];
		size_t     n_bytes = 0;

		for (unsigned k = i;
		     k < sim.n_jobs && sim.jobs[k].taken_ms <= first->taken_ms + 1000; k++)
			n_bytes += sim.jobs[k].size;
		ck_assert_uint_le(n_bytes, (size_t) 512 * 1024);
	}
	teardown();
}
END_TEST

START_TEST(a_payload_is_a_repeat_only_while_the_service_is_known_to_have_it)
{
	Spacing spacing = {0};
	Message message = {.key = "a", .payload = vmq_bytes("on")};

	spacing_add(&spacing, &message, 0);
	spacing_doubt(&spacing, vmq_bytes("b"));
	ck_assert_int_eq(spacing_judge(&spacing, &message, 1), SPACING_REPEAT);
	spacing_doubt(&spacing, vmq_bytes("a"));
	ck_assert_int_eq(spacing_judge(&spacing, &message, 1), SPACING_TOO_SOON);
	ck_assert_int_eq(spacing_judge(&spacing, &message, SPACING_MS), SPACING_FREE);
}
END_TEST

/* Of a backlog of these packets, which have `size` bytes, no second has more than `most`. */
static void
check_pace(const char *header, size_t size, size_t most)
{
	RemoteSettings settings = {.service = SERVICE_AZURE};
	BrokerTerms    terms = handshake_terms_there(&(MqttConnack){0}, &settings, &(Level){0});
	size_t         total = 4 * most * size, sent[500] = {0}; /* in steps of 10 ms */
	Pace           pace = {0};

	g_autofree uint8_t *bytes = g_malloc0(total);

	for (size_t at = 0; at < total; at += size)
		g_strlcpy((char *) bytes + at, header, size);
	for (int i = 1; i < 500; i++) {
		VmqBytes rest = {bytes + sent[i - 1], total - sent[i - 1]};

		sent[i] = sent[i - 1] + pace_admit(&pace, &terms, rest, INT64_C(10) * i).size;
		ck_assert_uint_le(sent[i] - sent[MAX(i - 101, 0)], most * size);
	}
	ck_assert_uint_eq(sent[499], total);
}

START_TEST(no_second_has_more_than_azure_allows)
{
	check_pace("\x82\x08", 10, 5);             /* SUBSCRIBE */
	check_pace("\xA2\x08", 10, 5);             /* UNSUBSCRIBE */
	check_pace("\x30\x08", 10, 1000);          /* PUBLISH */
	check_pace("\x30\x80\x80\x01", 16388, 61); /* 1 MB of them */
}
END_TEST

START_TEST(of_held_packets_only_puback_and_unsubscribe_are_sent_at_the_end)
{
	static const uint8_t all[] = {0x30, 1,    0x40, 0xA2, 1, 1, 0x82, 1,
	                              2,    0xC0, 0,    0x40, 2, 0, 7};
	static const uint8_t kept[] = {0x40, 2, 0, 7, 0xA2, 1, 1};
	Buf                  held = {0};

	buf_append(&held, all, sizeof(all));
	pace_keep_endings(&held);
	ck_assert_uint_eq(buf_size(&held), sizeof(kept));
	ck_assert_mem_eq(buf_bytes(&held).data, kept, sizeof(kept));
	buf_free(&held);
}
END_TEST

UNIT_MAIN("bridge-services", of_held_packets_only_puback_and_unsubscribe_are_sent_at_the_end,
          azure_has_64_kb_in_flight_or_one_larger_message,
          a_large_message_that_azure_ignores_does_not_stop_the_others,
          aws_retains_one_message_per_topic_and_second_and_no_backlog_grows,
          aws_retains_a_topic_now_and_then_during_a_long_backlog, aws_gets_512_kib_in_a_second,
          a_payload_is_a_repeat_only_while_the_service_is_known_to_have_it,
          no_second_has_more_than_azure_allows)
