/* SPDX-License-Identifier: Apache-2.0 */
#include "core/deliver.h"
#include "core/storage/durable.h"
#include "core_fixture.h"
#include "journal/image.h"
#include "journal/journal.h"
#include "route/router.h"
#include "unit.h"

#include <vibemq/sink.h>

static unsigned n_delivered;
static uint8_t  last_flags;

static void
on_deliver(void *sink, VmqMsg *msg, const VmqGrant *grant)
{
	ck_assert_ptr_eq(sink, &n_delivered);
	ck_assert_uint_eq(msg_payload(msg).size, 1);
	n_delivered++;
	last_flags = grant->flags;
}

static const VmqSinkOps ops = {on_deliver};

static VmqAddr
setup(void)
{
	fixture_start(1);
	return vmq_sink_open(&ops, &n_delivered);
}

START_TEST(a_sink_gets_messages_until_it_unsubscribes)
{
	VmqAddr addr = setup();

	vmq_subscribe(addr, "a", &(VmqGrant){.flags = VMQ_GRANT_NO_LOCAL});
	fixture_publish("a", "x", 0);
	ck_assert_uint_eq(n_delivered, 1);
	ck_assert_uint_eq(last_flags, VMQ_GRANT_NO_LOCAL);
	vmq_subscribe(addr, "a", &(VmqGrant){.flags = 0});
	fixture_publish("a", "x", 0);
	ck_assert_uint_eq(n_delivered, 2);
	ck_assert_uint_eq(last_flags, 0);
	vmq_unsubscribe(addr, "a");
	vmq_unsubscribe(addr, "never");
	ck_assert_int_eq(fixture_publish("a", "x", 0), VMQ_REASON_NO_MATCHING_SUBSCRIBERS);
	vmq_sink_close(addr);
	fixture_stop();
}
END_TEST

START_TEST(closing_a_sink_removes_its_subscriptions)
{
	VmqAddr addr = setup();

	for (unsigned i = 0; i < 100; i++) {
		g_autofree char *filter = g_strdup_printf("%u/#", i);

		vmq_subscribe(addr, filter, &(VmqGrant){0});
	}
	vmq_subscribe(addr, "$share/g/a", &(VmqGrant){0});
	vmq_sink_want_retained(addr, true);
	ck_assert_uint_eq(router_count(core.router), 101);
	vmq_sink_close(addr);
	ck_assert_uint_eq(router_count(core.router), 0);
	ck_assert_int_eq(fixture_retain("1/2", "x", 0), VMQ_REASON_NO_MATCHING_SUBSCRIBERS);
	ck_assert_uint_eq(n_delivered, 0);
	fixture_stop();
}
END_TEST

START_TEST(the_address_of_a_closed_sink_has_no_effect)
{
	VmqAddr addr = setup();

	vmq_sink_close(addr);
	vmq_sink_close(addr);
	vmq_subscribe(addr, "a", &(VmqGrant){0});
	vmq_unsubscribe(addr, "a");
	ck_assert_uint_eq(router_count(core.router), 0);
	fixture_stop();
}
END_TEST

START_TEST(a_closed_sink_cannot_ask_for_retained_messages)
{
	VmqAddr addr = setup();

	vmq_sink_close(addr);
	vmq_sink_want_retained(addr, true);
	ck_assert_int_eq(fixture_retain("a", "x", 0), VMQ_REASON_NO_MATCHING_SUBSCRIBERS);
	fixture_stop();
}
END_TEST

static void
on_filter_changed(void *state, const char *filter)
{
	(void) filter;
	(*(unsigned *) state)++;
}

START_TEST(plugins_are_told_when_local_interest_begins_and_ends)
{
	static const VmqHooks hooks = {VMQ_HOOKS_INIT, .on_filter_changed = on_filter_changed};
	VmqAddr  addr = setup(), other = vmq_sink_open(&ops, &n_delivered);
	unsigned n_told = 0;

	hooks_add("listener", &hooks, &n_told);
	hooks_open();
	vmq_subscribe(addr, "a", &(VmqGrant){0});
	vmq_subscribe(other, "a", &(VmqGrant){0});
	vmq_subscribe(other, "r", &(VmqGrant){.flags = VMQ_GRANT_RELAY});
	turn_once();
	ck_assert_uint_eq(n_told, 1);
	vmq_sink_close(addr);
	turn_once();
	ck_assert_uint_eq(n_told, 1);
	vmq_sink_close(other);
	turn_once();
	ck_assert_uint_eq(n_told, 2);
	fixture_stop();
}
END_TEST

/* Publishes with QoS 1 to a sink that the journal keeps. Returns what a restart would give it. */
static unsigned
count_kept(const VmqSinkOps *kept_ops)
{
	Buf     unit = {0};
	Image  *image = image_new();
	VmqAddr addr;

	fixture_start(1);
	addr = vmq_sink_open(kept_ops, &addr);
	journal_open_ = true;
	journal_copy_to(&unit);
	journal_write(&(Record){.type = RECORD_START, .flags = RECORD_FIRST});
	vmq_sink_keep(addr, "test/kept");
	vmq_subscribe(addr, "a", &(VmqGrant){.qos = 1});
	ck_assert_int_eq(fixture_publish("a", "x", 1), VMQ_REASON_SUCCESS);
	journal_copy_to(NULL);
	journal_open_ = false;
	ck_assert(image_apply(image, buf_bytes(&unit)));

	uint64_t            key = record_addr(addr);
	const ImageSession *stored = g_hash_table_lookup(image->by_addr, &key);
	unsigned            n = stored->waiting.length + stored->in_flight.length;

	image_free(image);
	buf_free(&unit);
	vmq_sink_close(addr);
	fixture_stop();
	return n;
}

static VmqMsg *
get_no_message(G_GNUC_UNUSED void *sink, G_GNUC_UNUSED unsigned i, G_GNUC_UNUSED uint64_t *number)
{
	return NULL;
}

/* As a spool that puts the message on disk, and has room for it in memory at once. */
static void
accept_from_elsewhere(void *sink, VmqMsg *msg, G_GNUC_UNUSED const VmqGrant *grant)
{
	vmq_sink_accept(*(VmqAddr *) sink, msg, NULL);
	vmq_sink_number(*(VmqAddr *) sink, msg, 1);
}

START_TEST(a_message_that_is_accepted_without_its_grant_is_kept_once)
{
	ck_assert_uint_eq(count_kept(&(VmqSinkOps){accept_from_elsewhere, get_no_message}), 1);
}
END_TEST

static void
accept_with_another(void *sink, VmqMsg *msg, const VmqGrant *grant)
{
	VmqDraft draft = draft_of("a", "y", 1);
	g_autoptr(VmqMsg) other = vmq_msg_new(&draft);

	vmq_sink_accept(*(VmqAddr *) sink, msg, grant);
	vmq_sink_accept(*(VmqAddr *) sink, other, NULL);
}

START_TEST(a_delivered_message_stays_if_another_one_is_accepted_after_it)
{
	ck_assert_uint_eq(count_kept(&(VmqSinkOps){accept_with_another, get_no_message}), 2);
}
END_TEST

/* ---- a sink that relays to another node ---- */

#define GROUP "$share/g/a"

static struct {
	VmqAddr addr;
	Buf     unit;
} relay;

static void
accept_as_relay(G_GNUC_UNUSED void *sink, VmqMsg *msg, const VmqGrant *grant)
{
	VmqDraft draft = draft_of("a", "", 1);

	draft.payload = msg_payload(msg);
	draft.group = GROUP;

	g_autoptr(VmqMsg) copy = vmq_msg_new_copy(&draft, msg);

	vmq_sink_accept(relay.addr, grant->group != 0 ? copy : msg, grant);
}

static void
start_relay(void)
{
	static const VmqSinkOps relay_ops = {accept_as_relay, get_no_message};

	fixture_start(1);
	relay.addr = vmq_sink_open(&relay_ops, NULL);
	journal_open_ = true;
	journal_copy_to(&relay.unit);
	journal_write(&(Record){.type = RECORD_START, .flags = RECORD_FIRST});
	vmq_sink_keep(relay.addr, "test/relay");
	vmq_group_set_members(relay.addr, GROUP, (VmqMembers){.n_away = 1});
}

static VmqMsg *
make_job(VmqDraft draft)
{
	VmqMsg *job = vmq_msg_new(&draft);

	durable_name(job);
	return job;
}

static void
give_job(VmqMsg *job)
{
	Matches matches = {0};

	matches_add_member(&matches, &(Match){.addr = relay.addr, .qos = 2, .flags = MATCH_DURABLE},
	                   router_find_group(core.router, GROUP), WAY_UNCOUNTED);
	deliver_send(job, &matches);
	matches_free(&matches);
	vmq_msg_unref(job);
}

/* `payloads` has a character for each message that a restart would give the sink. */
static void
stop_relay(const char *payloads, unsigned n_contents)
{
	Image   *image = image_new();
	uint64_t key = record_addr(relay.addr);
	Record   record;

	journal_copy_to(NULL);
	journal_open_ = false;
	ck_assert(image_apply(image, buf_bytes(&relay.unit)));

	const ImageSession *stored = g_hash_table_lookup(image->by_addr, &key);

	image_finish(image);
	ck_assert_uint_eq(stored->waiting.length, strlen(payloads));
	for (const GList *link = stored->waiting.head; link != NULL; link = link->next) {
		record = image_read(((const ImageDelivery *) link->data)->message->record);
		ck_assert_int_eq(record.payload.data[0], *payloads++);
	}
	buf_consume(&relay.unit, 1);
	for (VmqBytes rest = buf_bytes(&relay.unit);
	     rest.size > 0 && record_decode(&rest, &record);)
		n_contents -= record.type == RECORD_MESSAGE;
	ck_assert_uint_eq(n_contents, 0);
	image_free(image);
	buf_free(&relay.unit);
	vmq_sink_close(relay.addr);
	fixture_stop();
}

START_TEST(the_copy_of_a_job_is_not_written_again)
{
	start_relay();
	give_job(make_job(draft_of("a", "1", 1)));
	give_job(make_job(draft_of("a", "2", 1)));
	stop_relay("12", 2);
}
END_TEST

START_TEST(a_copy_that_differs_is_written_and_later_jobs_stay_behind_it)
{
	VmqDraft drafts[] = {draft_of("a", "1", 1), draft_of("a", "1", 1)};

	drafts[0].retain = true;
	drafts[1].origin = "other";
	for (size_t i = 0; i < G_N_ELEMENTS(drafts); i++) {
		start_relay();

		VmqMsg *first = make_job(drafts[i]), *second = make_job(draft_of("a", "2", 1));

		give_job(first);
		give_job(second);
		give_job(make_job(draft_of("a", "3", 1)));
		stop_relay("123", 5);
	}
}
END_TEST

UNIT_MAIN("sink", a_sink_gets_messages_until_it_unsubscribes,
          closing_a_sink_removes_its_subscriptions, the_address_of_a_closed_sink_has_no_effect,
          a_closed_sink_cannot_ask_for_retained_messages,
          plugins_are_told_when_local_interest_begins_and_ends,
          the_copy_of_a_job_is_not_written_again,
          a_copy_that_differs_is_written_and_later_jobs_stay_behind_it,
          a_message_that_is_accepted_without_its_grant_is_kept_once,
          a_delivered_message_stays_if_another_one_is_accepted_after_it)
