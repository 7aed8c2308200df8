/* SPDX-License-Identifier: Apache-2.0 */
/*
 * test-queue_model.c - a queue and a plain list get the same random changes
 *
 * There are no sessions. The journal and the segments are in memory, and the dice decide when a
 * write or a read of a segment ends, and how. Whatever leaves the queue without being taken must
 * get exactly one outcome.
 */
#include "core/memory/reserve.h"
#include "core/storage/durable.h"
#include "messages.h"
#include "queue/reader.h"
#include "queue/records.h"
#include "queue/sift.h"
#include "queue/totals.h"
#include "queue_outcomes.h"

#define N_SEEDS 30
#define N_STEPS 400

typedef struct {
	unsigned number;
	int64_t  expires_ms; /* 0: never */
	bool     needs_check;
	bool     has_passed; /* others, which a restart may undo */
} Item;

static struct {
	GRand   *dice;
	unsigned seed, step, last_number;
	Queue    queue;
	VmqAddr  addr;
	uint64_t unit;
	GArray  *list;    /* of Item */
	unsigned n_first; /* of these; the next one that is returned follows them */
	bool     had_segments;
	GArray  *taken; /* of Delivery; they may be returned */
	uint64_t n_lost, last_lost_at;
} run;

static struct {
	unsigned sealed, returned_ahead, restored_ahead, lost_sealed, failed, unchecked, checked;
	unsigned expired_in_memory, expired_behind_segment, sifted_sealed;
} seen;

static void
expect(bool holds, const char *condition)
{
	if (!holds)
		ck_abort_msg("VMQ_SEED=%u, step %u: %s", run.seed, run.step, condition);
}

#define EXPECT(condition_) expect(condition_, #condition_)

static unsigned
roll(unsigned n)
{
	return (unsigned) g_rand_int_range(run.dice, 0, (gint32) n);
}

static Item *
item(uint64_t place)
{
	return &g_array_index(run.list, Item, place);
}

static void
remove_items(uint64_t place, uint64_t n)
{
	EXPECT(place + n <= run.list->len);
	if (place < run.n_first)
		run.n_first -= (unsigned) MIN(n, run.n_first - place);
	g_array_remove_range(run.list, (guint) place, (guint) n);
}

static void
expect_outcomes(uint64_t place, uint64_t n, VmqOutcomeKind kind)
{
	EXPECT(place + n <= run.list->len);
	for (uint64_t i = place; i < place + n; i++)
		count_due(item(i)->number, kind, 1);
}

/* ---- the owner ---- */

static QueueOwner
describe(G_GNUC_UNUSED const Queue *queue)
{
	return (QueueOwner){run.addr, "client", .unit = &run.unit, .is_durable = true,
	                    .may_seal = true};
}

static Queue *
find(VmqAddr addr)
{
	return vmq_addr_equal(addr, run.addr) ? &run.queue : NULL;
}

static void
on_change(Queue *queue)
{
	if (queue_has_segments(queue) && !run.had_segments)
		run.n_first = 0;
	run.had_segments = queue_has_segments(queue);
	for (guint i = 0; i < run.list->len; i++)
		item(i)->needs_check |= queue_peek(queue, i) == NULL;
	seen.sealed += run.had_segments;
}

/* The list loses only what is reported, so a silent loss makes the two differ. */
static void
on_lost(Queue *queue, const QueueLoss *loss)
{
	EXPECT(loss->msg == NULL || number_of(loss->msg) == item(loss->place)->number);
	if (loss->reason.counter == core.counters.dropped_expired) {
		EXPECT(loss->place + loss->n <= run.list->len);
		for (uint64_t i = loss->place; i < loss->place + loss->n; i++)
			EXPECT(item(i)->expires_ms != 0 && item(i)->expires_ms <= vmq_now_ms() + 1);
		seen.expired_in_memory += loss->msg != NULL;
		seen.expired_behind_segment += loss->msg == NULL && loss->place > 0 &&
		                               queue_peek(queue, loss->place - 1) == NULL;
	}
	if (loss->reason.counter == core.counters.dropped_with_segment)
		owed.n_unread_due += (int64_t) loss->n;
	else
		expect_outcomes(loss->place, loss->n, loss->reason.outcome);
	remove_items(loss->place, loss->n);
	run.n_lost += loss->n;
	run.last_lost_at = loss->place;
	seen.lost_sealed += loss->reason.counter == core.counters.dropped_with_segment;
}

static const QueueOps queue_ops = {describe, find, on_change, on_lost, .on_outcome = on_outcome};

/* ---- changes ---- */

static uint8_t
qos_of(unsigned number)
{
	return number % 3 == 0 ? 2 : 1;
}

/* With an `expiry_s` of 0, the message never expires. */
#define N_TOPICS 5

static const char *const topics[N_TOPICS] = {"a", "b", "c", "d", "e"};

static void
add_message(unsigned size, unsigned expiry_s)
{
	unsigned         number = ++run.last_number;
	g_autofree char *payload = g_strdup_printf("%-*u", (int) size, number);
	g_autoptr(VmqMsg) msg = message_of(topics[number % N_TOPICS], payload, 2);

	if (expiry_s != 0)
		msg->expires_ms = vmq_now_ms() + 1000 * (int64_t) expiry_s;
	queue_add(&run.queue, delivery_new(msg, &(VmqGrant){0}, qos_of(number), false), QUEUE_BACK);
	g_array_append_val(run.list, ((Item){number, msg->expires_ms}));
}

/* About ten fill the smallest segment, and five a block. */
static void
add(void)
{
	for (unsigned n = 1 + roll(6); n > 0; n--) {
		unsigned size = 20 + roll(26000);
		/* There are enough in a row for whole segments. */
		bool     expires = (run.last_number + 1) / 30 % 3 == 1;

		add_message(size, expires ? 1 + roll(15) : 0);
	}
}

static void
take(void)
{
	for (unsigned n = 1 + roll(5); n > 0 && queue_peek(&run.queue, 0) != NULL; n--) {
		bool     is_unchecked = queue_peek_unchecked(&run.queue) != NULL;
		unsigned place = n == 5 && queue_peek(&run.queue, 1) != NULL;
		Delivery delivery;

		queue_take(&run.queue, place, &delivery);
		EXPECT(number_of(delivery.msg) == item(place)->number);
		EXPECT(is_unchecked || !item(place)->needs_check);
		++*(is_unchecked ? &seen.unchecked : &seen.checked);
		remove_items(place, 1);
		delivery_write_drop(&run.queue, &delivery);
		if (place == 0)
			g_array_append_val(run.taken, delivery);
		else
			delivery_clear(&delivery);
	}
	if (queue_peek(&run.queue, 0) == NULL || roll(4) == 0)
		queue_fetch(&run.queue);
}

static void
give_back(void)
{
	if (run.taken->len == 0)
		return;

	guint    i = roll(run.taken->len);
	Delivery delivery = delivery_copy(&g_array_index(run.taken, Delivery, i));

	if (roll(4) == 0) {
		queue_close_front(&run.queue);
		run.n_first = 0;
	}
	g_array_remove_index(run.taken, i);
	g_array_insert_val(
		run.list, run.n_first++,
		((Item){number_of(delivery.msg), delivery.msg->expires_ms, .has_passed = true}));
	if (roll(2) == 0) /* as the worker that returns it does */
		delivery_write(&run.queue, &delivery);
	queue_add(&run.queue, delivery, QUEUE_RETURNED);
	seen.returned_ahead += run.had_segments;
}

static void
remove_any(void)
{
	uint64_t place = roll(run.list->len + 1);

	if (queue_peek(&run.queue, place) == NULL)
		return;

	Delivery delivery = queue_remove(&run.queue, place);

	EXPECT(number_of(delivery.msg) == item(place)->number);
	remove_items(place, 1);
	delivery_clear(&delivery);
}

static bool
is_seventh(G_GNUC_UNUSED void *unused, Delivery *delivery)
{
	return number_of(delivery->msg) % 7 == 0;
}

static void
on_extracted(void *expected, Delivery delivery)
{
	EXPECT(number_of(delivery.msg) == GPOINTER_TO_UINT(g_queue_pop_head(expected)));
	delivery_clear(&delivery);
}

static void
extract(void)
{
	GQueue expected = G_QUEUE_INIT;

	for (guint i = run.list->len; i-- > 0;) {
		if (item(i)->number % 7 != 0 || queue_peek(&run.queue, i) == NULL)
			continue;
		g_queue_push_head(&expected, GUINT_TO_POINTER(item(i)->number));
		remove_items(i, 1);
	}
	queue_extract(&run.queue, is_seventh, on_extracted, &expected);
	EXPECT(expected.length == 0);
}

/* A delivery of the tail that has passed others would fall behind them again when it is sealed. */
static void
put_first(void)
{
	unsigned n_passed = 0;

	for (guint i = 0; i < run.list->len; i++)
		if (run.had_segments || queue_peek(&run.queue, i)->is_ahead)
			return;
	for (guint i = 0; i < run.list->len; i++) {
		Item passing = {item(i)->number, item(i)->expires_ms, item(i)->needs_check, true};

		if (qos_of(passing.number) == 2)
			continue;
		remove_items(i, 1);
		g_array_insert_val(run.list, n_passed++, passing);
		run.n_first++;
	}
	if (run.list->len > 0)
		queue_put_first(&run.queue, 1);
}

/* Behind segments, pinned deliveries have other places than in the list: cluster/keyed_moves.py tests those. */
static void
pin_tail(void)
{
	if (run.had_segments)
		return;
	queue_pin_tail(&run.queue);
	run.n_first = 0;
	for (guint i = 0; i < run.list->len; i++)
		EXPECT(queue_peek(&run.queue, i)->is_ahead);
}

static void
drop(void)
{
	QueueVictim victim = roll(25) == 0 ? QUEUE_EVERYTHING : roll(QUEUE_EVERYTHING);
	guint       n_before = run.list->len;
	QueueSize   lost = queue_drop(&run.queue, victim,
	                              (DropReason){"a limit", core.counters.dropped_queue_full});

	EXPECT(lost.n == n_before - run.list->len);
	EXPECT(victim != QUEUE_EVERYTHING || lost.n == n_before);
	if (n_before > 0 && victim <= QUEUE_NEWEST)
		EXPECT(lost.n == 1 &&
		       run.last_lost_at == (victim == QUEUE_OLDEST ? 0 : n_before - 1));
}

static void
expire(void)
{
	bool  searches = roll(2);
	guint n_before = run.list->len;
	bool  has_dropped = (searches ? queue_drop_expired : queue_drop_expired_front)(&run.queue);
	uint64_t n = queue_size_in_memory(&run.queue).n;

	EXPECT(has_dropped == (run.list->len < n_before));
	for (uint32_t i = 0; i < (searches ? n : MIN(n, 1)); i++)
		EXPECT(!msg_is_expired(queue_peek_in_memory(&run.queue, i)->msg, vmq_now_ms()));
}

static void
recheck(void)
{
	queue_recheck_all(&run.queue);
	for (guint i = 0; i < run.list->len; i++)
		item(i)->needs_check = true;
}

static void
seal(void)
{
	queue_seal_if_due(&run.queue);
	reserve_slows_start = roll(2); /* then blocks come back in parts */
}

static void
end_requests(void)
{
	VmqSegmentResult result = roll(6) > 0   ? VMQ_SEGMENT_OK
	                          : roll(2) > 0 ? VMQ_SEGMENT_AWAY
	                                        : VMQ_SEGMENT_DAMAGED;

	seen.failed += answer(result) > 0 && result != VMQ_SEGMENT_OK;
}

/* The queue goes on between the steps. Only a segment that cannot be read or written keeps its matches. */
static void
sift_topic(void)
{
	static void (*const others[])(void) = {add, take, drop, seal, end_requests};

	unsigned topic = roll(N_TOPICS), last = run.last_number;
	Sifter  *sifter = sifter_new(topics[topic],
	                             &(DropReason){"withdrawn", core.counters.dropped_queue_full,
	                                           VMQ_OUTCOME_WITHDRAWN});
	Sift    *sift = sift_new(sifter);
	uint64_t work = 0;

	for (SiftResult result = SIFT_MORE; result != SIFT_DONE;) {
		if (roll(3) == 0)
			others[roll(G_N_ELEMENTS(others))]();
		answer(VMQ_SEGMENT_OK);

		QueueSize before = queue_inspect_segments(&run.queue).all;

		result = sift_step(sift, &run.queue, &work);
		seen.sifted_sealed += queue_inspect_segments(&run.queue).all.n < before.n;
	}
	for (guint i = 0; i < run.list->len && sift_get_failure(sift) == NULL; i++)
		EXPECT(item(i)->number % N_TOPICS != topic || item(i)->number > last);
	sift_free(sift);
	sifter_free(sifter);
}

/* ---- reading and restarting ---- */

static GArray *
read_numbers(const Queue *queue, uint64_t most)
{
	GArray      *numbers = g_array_new(FALSE, FALSE, sizeof(unsigned));
	QueueReader *reader = queue_reader_new(queue, most);
	Delivery     delivery;

	for (ReadResult result; (result = queue_reader_next(reader, &delivery)) != READ_ENDED;) {
		EXPECT(result != READ_FAILED);
		if (result == READ_WAITS) {
			TURN_UNTIL(answer_at_once(VMQ_SEGMENT_OK) > 0); /* no time passes */
			turn_once();
			continue;
		}
		g_array_append_val(numbers, (unsigned){number_of(delivery.msg)});
		EXPECT(delivery.qos == qos_of(number_of(delivery.msg)));
		delivery_clear(&delivery);
	}
	queue_reader_free(reader);
	return numbers;
}

static void
read_some(void)
{
	unsigned most = roll(2 * run.list->len + 1);
	g_autoptr(GArray) before = g_array_copy(run.list); /* a new segment may expire at once */
	g_autoptr(GArray) numbers = read_numbers(&run.queue, most);

	EXPECT(numbers->len == MIN(most, before->len));
	for (guint i = 0; i < numbers->len; i++)
		EXPECT(g_array_index(numbers, unsigned, i) ==
		       g_array_index(before, Item, i).number);
}

/* Afterwards each lost message has had its outcome, and no other message has had one. */
static void
read_inherited(void)
{
	for (Heir *heir; (heir = g_queue_pop_tail(&owed.heirs)) != NULL; g_free(heir)) {
		g_autoptr(GArray) numbers = read_numbers(&heir->queue, UINT64_MAX);

		for (guint i = 0; i < numbers->len; i++)
			count_due(g_array_index(numbers, unsigned, i), heir->kind, -1);
		queue_end(&heir->queue, "it was read");
	}
	EXPECT(g_hash_table_size(owed.due) == 0 && owed.n_unread_due == 0);
}

/* The journal begins anew, as after a compaction. */
static void
compact(void)
{
	g_ptr_array_set_size(units, 0);
	run.addr.slot++;
	journal_write(&(Record){.type = RECORD_SESSION,
	                        .session = record_addr(run.addr),
	                        .client_id = vmq_bytes("client"),
	                        .interval_s = UINT32_MAX});
	for (uint32_t i = 0; queue_peek_in_memory(&run.queue, i) != NULL; i++)
		durable_write(queue_peek_in_memory(&run.queue, i)->msg);
	queue_write_all(&run.queue);
}

static void
load(void)
{
	Image *image = read_journal();

	durable_restore(image);

	const ImageSession *stored = g_hash_table_lookup(
		image->sessions, &(ImageSession){.client_id = (char *) "client"});

	/* As in session/storage/load.c, the segments come before the tail, which they may pin. */
	queue_add_segments(&run.queue, stored, SEGMENTS_RESTORED);
	for (const GList *link = stored->waiting.head; link != NULL; link = link->next) {
		const ImageDelivery *waiting = link->data;
		Record               record = image_read(waiting->record);
		Delivery             delivery = delivery_read(waiting->message->object, &record, 0);

		delivery.is_written = true;
		delivery.is_placed = waiting->is_placed;
		delivery.is_ahead = record.flags & RECORD_AHEAD;
		queue_add(&run.queue, delivery, QUEUE_RESTORED);
	}
	durable_release(image);
	image_free(image);
}

static unsigned
count_before_segments(void)
{
	unsigned n = 0;

	while (queue_peek(&run.queue, n) != NULL)
		n++;
	return n;
}

/* The journal orders each part by the age of the messages, so only those that have passed others may move. */
static void
restart(void)
{
	queue_stop_fetching(&run.queue);
	let_time_pass();

	unsigned n_ahead = count_before_segments();

	queue_free(&run.queue);
	load();
	EXPECT(count_before_segments() == n_ahead);
	seen.restored_ahead += run.had_segments && n_ahead > 0;

	g_autoptr(GArray) numbers = read_numbers(&run.queue, UINT64_MAX);
	unsigned last = 0;

	EXPECT(numbers->len == run.list->len);
	for (guint i = 0, k; i < numbers->len; i++) {
		for (k = i; item(k)->number != g_array_index(numbers, unsigned, i); k++)
			EXPECT(k + 1 < run.list->len);

		Item found = *item(k);

		EXPECT(found.has_passed || found.number > last);
		last = found.has_passed ? last : found.number;
		*item(k) = *item(i);
		*item(i) = found;
	}
	run.n_first = 0;
	recheck();
	compact();
}

static void
list_topics(void)
{
	if (queue_is_empty(&run.queue))
		return;
	if (roll(4) > 0) {
		queue_list_topics(&run.queue, false);
		EXPECT(queue_lists_topics(&run.queue) == !queue_has_segments(&run.queue));
	} else {
		queue_suspend_list(&run.queue);
		EXPECT(!queue_lists_topics(&run.queue) && queue_is_list_suspended(&run.queue));
	}
}

/* ---- a run ---- */

static void
compare_topics(void)
{
	for (unsigned topic = 0; topic < N_TOPICS && queue_lists_topics(&run.queue); topic++) {
		g_autoptr(VmqMsg) msg = message_of(topics[topic], "", 0);
		bool is_queued = false;

		for (guint i = 0; i < run.list->len; i++)
			is_queued |= item(i)->number % N_TOPICS == topic;
		EXPECT(queue_has_topic(&run.queue, msg) == is_queued);
		EXPECT(queue_may_have_topic(&run.queue, msg_topic(msg)) == is_queued);
	}
}

static void
compare(void)
{
	QueueSize size = queue_size(&run.queue), in_memory = {0};

	EXPECT(size.n == run.list->len && queue_is_empty(&run.queue) == (size.n == 0));
	for (guint i = 0; i < run.list->len; i++) {
		const Delivery *delivery = queue_peek(&run.queue, i);

		if (delivery == NULL)
			continue;
		EXPECT(number_of(delivery->msg) == item(i)->number);
		in_memory.n++;
		in_memory.bytes += delivery_bytes(delivery);
	}
	EXPECT(in_memory.n == queue_size_in_memory(&run.queue).n);
	EXPECT(in_memory.bytes == queue_get_totals().memory_bytes);
	for (const GList *link = owed.heirs.head; link != NULL; link = link->next) {
		size.n += queue_size(link->data).n;
		size.bytes += queue_size(link->data).bytes;
	}
	EXPECT(size.n == queue_get_totals().n && size.bytes == queue_get_totals().bytes);
	EXPECT((int64_t) run.n_lost ==
	       vmq_counter_read(core.counters.dropped_queue_full) +
	               vmq_counter_read(core.counters.dropped_expired) +
	               vmq_counter_read(core.counters.dropped_with_segment));
}

static void
clear_delivery(void *delivery)
{
	delivery_clear(delivery);
}

static void
begin_run(unsigned seed)
{
	run.seed = seed;
	run.dice = g_rand_new_with_seed(seed);
	run.list = g_array_new(FALSE, FALSE, sizeof(Item));
	run.taken = g_array_new(FALSE, FALSE, sizeof(Delivery));
	g_array_set_clear_func(run.taken, clear_delivery);
	owed.due = g_hash_table_new(NULL, NULL);
	run.n_first = run.last_number = 0;
	run.had_segments = false;
	compact();
}

static void
end_run(void)
{
	expect_outcomes(0, run.list->len, VMQ_OUTCOME_SESSION_ENDED);
	queue_end(&run.queue, "the end");
	read_inherited();
	g_hash_table_unref(owed.due);
	let_time_pass();
	answer(VMQ_SEGMENT_OK);
	g_array_unref(run.taken);
	g_array_unref(run.list);
	g_rand_free(run.dice);
}

static void
play(unsigned seed)
{
	static void (*const usual[])(void) = {add,  take,         give_back,
	                                      seal, end_requests, end_requests};
	static void (*const rare[])(void) = {
		remove_any, extract,  put_first, drop,        drop,           recheck,   read_some,
		restart,    pin_tail, expire,    list_topics, read_inherited, sift_topic};

	begin_run(seed);
	for (run.step = 0; run.step < N_STEPS; run.step++) {
		if (roll(4) == 0) /* it grows and shrinks by turns */
			(run.step / 40 % 2 == 0 ? add : take)();
		else
			(roll(4) > 0 ? usual[roll(G_N_ELEMENTS(usual))]
			             : rare[roll(G_N_ELEMENTS(rare))])();
		let_time_pass();
		compare();
		compare_topics();
	}
	end_run();
}

static void
start(void)
{
	queue_fixture_start(&(Limits){.max_journal_bytes = 1 << 30, .queue_memory = 512 << 10});
	vmq_outcomes_watch(NULL, "#");
	run.queue.ops = &queue_ops;
	run.addr.generation = 1;
}

START_TEST(a_queue_behaves_like_a_list)
{
	start();
	for (unsigned i = 0; i < N_SEEDS; i++)
		play(unit_seed() + i);
	ck_assert(seen.sealed > 0 && seen.returned_ahead > 0 && seen.restored_ahead > 0);
	ck_assert(seen.failed > 0 && seen.lost_sealed > 0 && seen.checked > 0 &&
	          seen.unchecked > 0);
	ck_assert(seen.expired_in_memory > 0 && seen.expired_behind_segment > 0);
	ck_assert(owed.inherited > 0 && owed.joined > 0 && seen.sifted_sealed > 0);
	queue_fixture_stop();
}
END_TEST

static void
pass_seconds(unsigned seconds)
{
	fake_clock_advance(1000 * (int64_t) seconds);
	let_time_pass();
	compare();
}

/* Each segment gets several messages that expire after a minute, and at least one with `expiry_s`. */
static void
seal_mixed_messages(unsigned expiry_s)
{
	for (unsigned i = 0; i < 100; i++) {
		add_message(13000, i % 7 == 3 ? expiry_s : 60);
		queue_seal_if_due(&run.queue);
		answer(VMQ_SEGMENT_OK);
	}
	ck_assert_uint_gt(g_hash_table_size(files), 2);
	ck_assert_uint_eq(run.list->len, 100);
}

/* on_lost() checks that each message of a dropped segment has expired. */
START_TEST(a_segment_expires_with_its_longest_lived_message)
{
	start();
	begin_run(0);
	seal_mixed_messages(1000);
	pass_seconds(100);
	restart();
	pass_seconds(100);
	ck_assert_uint_eq(run.n_lost, 0);
	pass_seconds(1000);
	ck_assert(!queue_has_segments(&run.queue));
	end_run();
	queue_fixture_stop();
}
END_TEST

START_TEST(a_segment_stays_if_one_of_its_messages_never_expires)
{
	start();
	begin_run(0);
	seal_mixed_messages(0);
	pass_seconds(100);
	restart();
	pass_seconds(100);
	ck_assert_uint_eq(run.n_lost, 0);
	end_run();
	queue_fixture_stop();
}
END_TEST

static uint64_t
count_on_disk(void)
{
	return queue_size(&run.queue).n - queue_size_in_memory(&run.queue).n;
}

/* Appends a segment, and at least two deliveries that are pinned behind it. */
static void
add_segment_and_pins(void)
{
	for (uint64_t n = count_on_disk(); count_on_disk() == n;) {
		add_message(13000, 0);
		queue_seal_if_due(&run.queue);
		answer(VMQ_SEGMENT_OK);
	}
	add_message(100, 0);
	add_message(100, 0);
	queue_pin_tail(&run.queue);
}

static unsigned
remove_at(uint64_t place)
{
	Delivery delivery = queue_remove(&run.queue, place);
	unsigned number = number_of(delivery.msg);

	delivery_clear(&delivery);
	return number;
}

START_TEST(no_pinned_delivery_passes_a_segment_when_an_earlier_one_has_left)
{
	start();
	for (int restarts = 0; restarts < 2; restarts++) {
		begin_run(0);
		for (int i = 0; i < 3; i++)
			add_segment_and_pins();

		/* One leaves from behind the second segment, and one from behind the first. */
		remove_at(count_on_disk() + queue_size_in_memory(&run.queue).n / 2);
		remove_at(count_on_disk());
		let_time_pass();
		if (restarts) {
			queue_free(&run.queue);
			load();
		}
		ck_assert_uint_eq(queue_size(&run.queue).n, run.last_number - 2);
		for (unsigned last = 0; !queue_is_empty(&run.queue);) {
			while (queue_peek(&run.queue, 0) == NULL) {
				queue_fetch(&run.queue);
				answer(VMQ_SEGMENT_OK);
			}

			unsigned number = remove_at(0);

			ck_assert_uint_gt(number, last);
			last = number;
		}
		g_array_set_size(run.list, 0);
		end_run();
	}
	queue_fixture_stop();
}
END_TEST

UNIT_MAIN("queue_model", a_queue_behaves_like_a_list,
          a_segment_expires_with_its_longest_lived_message,
          a_segment_stays_if_one_of_its_messages_never_expires,
          no_pinned_delivery_passes_a_segment_when_an_earlier_one_has_left)
