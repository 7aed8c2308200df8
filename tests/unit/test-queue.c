/* SPDX-License-Identifier: Apache-2.0 */
#include "core_fixture.h"
#include "queue/queue.h"
#include "queue/totals.h"
#include "unit.h"

static QueueOwner
describe(G_GNUC_UNUSED const Queue *queue)
{
	return (QueueOwner){.name = "client"};
}

static const QueueOps ops = {.describe = describe};

static void
push(Queue *queue, Delivery delivery)
{
	queue_add(queue, delivery, QUEUE_BACK);
}

static bool
pop(Queue *queue, Delivery *delivery)
{
	if (queue_is_empty(queue))
		return false;
	*delivery = queue_remove(queue, 0);
	return true;
}

static Delivery
delivery(const char *payload)
{
	static const VmqGrant grant = {.qos = 1};
	g_autoptr(VmqMsg) msg = message_of("a", payload, 1);

	return delivery_new(msg, &grant, 1, false);
}

static void
push_number(Queue *queue, unsigned number)
{
	g_autofree char *payload = g_strdup_printf("%u", number);

	push(queue, delivery(payload));
}

static void
expect_number(Queue *queue, unsigned number)
{
	g_autofree char *payload = g_strdup_printf("%u", number);
	Delivery         popped;

	ck_assert(pop(queue, &popped));
	ck_assert_uint_eq(msg_payload(popped.msg).size, strlen(payload));
	ck_assert_mem_eq(msg_payload(popped.msg).data, payload, strlen(payload));
	delivery_clear(&popped);
}

START_TEST(deliveries_come_out_in_the_order_they_went_in)
{
	fixture_start(1);

	g_autoptr(GRand) dice = g_rand_new_with_seed(3);
	Queue    queue = {.ops = &ops};
	unsigned next_in = 0, next_out = 0;

	for (unsigned i = 0; i < 20000; i++) {
		/*
		 * The queue fills and empties by turns, so that the ring grows, wraps and becomes
		 * empty.
		 */
		bool fills = i / 500 % 2 == 0;

		if (g_rand_int_range(dice, 0, 10) < (fills ? 7 : 3))
			push_number(&queue, next_in++);
		else if (next_out < next_in)
			expect_number(&queue, next_out++);
		ck_assert_uint_eq(queue_size(&queue).n, next_in - next_out);
	}
	while (next_out < next_in)
		expect_number(&queue, next_out++);
	ck_assert_uint_gt(next_in, 5000);
	ck_assert(queue_is_empty(&queue));
	fixture_stop();
}
END_TEST

START_TEST(bytes_are_the_sum_of_the_messages)
{
	fixture_start(1);

	Queue    queue = {.ops = &ops};
	Delivery first = delivery("four"), second = delivery("");
	size_t   size = msg_bytes(first.msg), rest = msg_bytes(second.msg);
	Delivery popped;

	push(&queue, first);
	push(&queue, second);
	ck_assert_uint_eq(queue_size(&queue).bytes, size + rest);
	ck_assert(pop(&queue, &popped));
	delivery_clear(&popped);
	ck_assert_uint_eq(queue_size(&queue).bytes, rest);
	ck_assert(pop(&queue, &popped));
	delivery_clear(&popped);
	ck_assert_uint_eq(queue_size(&queue).bytes, 0);
	ck_assert(!pop(&queue, &popped));
	fixture_stop();
}
END_TEST

START_TEST(a_delivery_keeps_all_its_identifiers)
{
	fixture_start(1);

	uint32_t ids[] = {7, 268435455, 9};
	g_autoptr(VmqMsg) msg = message_of("a", "x", 1);
	Queue queue = {.ops = &ops};

	for (uint16_t n = 0; n <= 3; n++) {
		VmqGrant grant = {.n_ids = n, .ids = ids};

		push(&queue, delivery_new(msg, &grant, 2, true));
	}
	ids[0] = ids[1] = ids[2] = 0;

	static const uint32_t expected[] = {7, 268435455, 9};

	for (uint16_t n = 0; n <= 3; n++) {
		Delivery popped;

		ck_assert(pop(&queue, &popped));
		ck_assert_uint_eq(popped.n_ids, n);
		ck_assert_uint_eq(popped.qos, 2);
		ck_assert(popped.retain);
		if (n > 0)
			ck_assert_mem_eq(delivery_ids(&popped), expected, n * sizeof(uint32_t));
		delivery_clear(&popped);
	}
	fixture_stop();
}
END_TEST

START_TEST(identifiers_count_as_bytes)
{
	fixture_start(1);

	static const uint32_t ids[1000] = {1};
	g_autoptr(VmqMsg) msg = message_of("a", "x", 1);
	VmqGrant grant = {.n_ids = G_N_ELEMENTS(ids), .ids = ids};
	Queue    queue = {.ops = &ops};
	Delivery popped;

	push(&queue, delivery_new(msg, &grant, 1, false));
	ck_assert_uint_eq(queue_size(&queue).bytes, msg_bytes(msg) + sizeof(ids));
	ck_assert(pop(&queue, &popped));
	ck_assert_uint_eq(queue_size(&queue).bytes, 0);
	delivery_clear(&popped);
	fixture_stop();
}
END_TEST

START_TEST(a_cleared_queue_is_empty_and_can_be_used_again)
{
	fixture_start(1);

	Queue queue = {.ops = &ops};

	for (unsigned i = 0; i < 100; i++)
		push_number(&queue, i);
	queue_free(&queue);
	ck_assert_uint_eq(queue_size(&queue).n, 0);
	ck_assert_uint_eq(queue_size(&queue).bytes, 0);
	push_number(&queue, 7);
	expect_number(&queue, 7);
	fixture_stop();
}
END_TEST

/* ---- the limits for all queues together ---- */

static void
push_many(Queue *queue, unsigned n)
{
	for (unsigned i = 0; i < n; i++)
		push(queue, delivery("x"));
}

static void
pop_many(Queue *queue, unsigned n)
{
	Delivery popped;

	for (unsigned i = 0; i < n; i++) {
		ck_assert(pop(queue, &popped));
		delivery_clear(&popped);
	}
}

START_TEST(a_worker_counts_its_own_queues_at_once)
{
	Limits limits = {.max_queued_messages_total = 3};
	Queue  queue = {.ops = &ops}, other = {.ops = &ops};

	fixture_start(1);
	ck_assert(!queue_is_total_exceeded(&limits, 1000));
	push_many(&queue, 2);
	ck_assert(!queue_is_total_exceeded(&limits, 1000)); /* there is room for the third */
	push_many(&other, 1);
	ck_assert(queue_is_total_exceeded(&limits, 0));
	turn_once();
	ck_assert(queue_is_total_exceeded(&limits, 0));
	pop_many(&queue, 1);
	ck_assert(!queue_is_total_exceeded(&limits, 0));
	queue_free(&queue);
	queue_free(&other);
	fixture_stop();
}
END_TEST

START_TEST(the_limit_of_bytes_may_be_reached_but_not_exceeded)
{
	Queue  queue = {.ops = &ops};
	Limits limits = {0};

	fixture_start(1);
	push_many(&queue, 1000); /* the number of messages has no limit here */
	limits.max_queued_bytes_total = queue_size(&queue).bytes + 40;
	ck_assert(!queue_is_total_exceeded(&limits, 40));
	ck_assert(queue_is_total_exceeded(&limits, 41));
	queue_free(&queue);
	ck_assert(!queue_is_total_exceeded(&limits, limits.max_queued_bytes_total));
	ck_assert(queue_is_total_exceeded(&limits, limits.max_queued_bytes_total + 1));
	fixture_stop();
}
END_TEST

START_TEST(without_limits_the_total_is_never_exceeded)
{
	Limits limits = {0};
	Queue  queue = {.ops = &ops};

	fixture_start(1);
	push_many(&queue, 100000);
	ck_assert(!queue_is_total_exceeded(&limits, SIZE_MAX / 4));
	queue_free(&queue);
	fixture_stop();
}
END_TEST

static void
check_total(void *data)
{
	Limits limits = {.max_queued_messages_total = 10};

	*(bool *) data = queue_is_total_exceeded(&limits, 0);
}

static void
push_five(void *queue)
{
	push_many(queue, 5);
}

START_TEST(the_queues_of_other_workers_count_one_turn_later)
{
	Queue queue = {.ops = &ops}, other = {.ops = &ops};
	bool  is_exceeded;

	fixture_start(3);
	push_many(&queue, 5);
	turn_on(1, check_total, &is_exceeded);
	ck_assert(!is_exceeded);
	turn_on(1, push_five, &other); /* the turn has ended when this returns */
	turn_on(2, check_total, &is_exceeded);
	ck_assert(is_exceeded);
	check_total(&is_exceeded);
	ck_assert(is_exceeded);
	queue_free(&queue);
	turn_once();
	turn_on(2, check_total, &is_exceeded);
	ck_assert(!is_exceeded);
	queue_free(&other);
	turn_once();
	fixture_stop();
}
END_TEST

UNIT_MAIN("queue", deliveries_come_out_in_the_order_they_went_in, bytes_are_the_sum_of_the_messages,
          a_delivery_keeps_all_its_identifiers, identifiers_count_as_bytes,
          a_cleared_queue_is_empty_and_can_be_used_again, a_worker_counts_its_own_queues_at_once,
          the_limit_of_bytes_may_be_reached_but_not_exceeded,
          without_limits_the_total_is_never_exceeded,
          the_queues_of_other_workers_count_one_turn_later)
