/* SPDX-License-Identifier: Apache-2.0 */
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

UNIT_MAIN("sink", a_sink_gets_messages_until_it_unsubscribes,
          closing_a_sink_removes_its_subscriptions, the_address_of_a_closed_sink_has_no_effect,
          a_closed_sink_cannot_ask_for_retained_messages,
          plugins_are_told_when_local_interest_begins_and_ends,
          a_message_that_is_accepted_without_its_grant_is_kept_once,
          a_delivered_message_stays_if_another_one_is_accepted_after_it)
