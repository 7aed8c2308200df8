/* SPDX-License-Identifier: Apache-2.0 */
#include "relay/outgoing/spool.h"

#include "journal/journal.h"
#include "link/move_message.h"
#include "messages.h"
#include "turn.h"
#include "unit.h"

static unsigned
add(Spool *spool, const char *payload)
{
	g_autoptr(VmqMsg) msg = message_of("a", payload, 1);

	return spool_add(spool, msg, NULL);
}

static void
expect_sent(Spool *spool, const char *payload, uint64_t number)
{
	uint64_t      got;
	const VmqMsg *msg = spool_send(spool, &got);

	ck_assert_ptr_nonnull(msg);
	ck_assert_uint_eq(got, number);
	ck_assert_uint_eq(msg_payload(msg).size, strlen(payload));
	ck_assert_mem_eq(msg_payload(msg).data, payload, strlen(payload));
}

static void
expect_nothing(Spool *spool)
{
	uint64_t number;

	ck_assert_ptr_null(spool_send(spool, &number));
	ck_assert_uint_eq(spool_get_unsent(spool), 0);
}

START_TEST(messages_are_sent_in_order_and_again_until_they_are_acknowledged)
{
	Spool *spool = spool_new(100, 100000);

	add(spool, "one");
	add(spool, "two");
	expect_sent(spool, "one", 1);
	add(spool, "three");
	expect_sent(spool, "two", 2);
	expect_sent(spool, "three", 3);
	expect_nothing(spool);

	spool_acknowledge(spool, 1);
	ck_assert_uint_eq(spool_resume(spool, 1), 0);
	expect_sent(spool, "two", 2);
	expect_sent(spool, "three", 3);
	ck_assert_uint_eq(spool_resume(spool, 2), 0);
	expect_sent(spool, "three", 3);
	spool_acknowledge(spool, 3);
	ck_assert_uint_eq(spool_resume(spool, 3), 0);
	expect_nothing(spool);
	ck_assert_uint_eq(spool_next_number(spool), 4);
	spool_free(spool);
}
END_TEST

START_TEST(a_message_that_was_sent_at_once_is_sent_again_when_the_link_breaks)
{
	Spool *spool = spool_new(100, 100000);
	g_autoptr(VmqMsg) msg = message_of("a", "direct", 1);

	ck_assert_uint_eq(spool_next_number(spool), 1);
	spool_add_sent(spool, msg, NULL);
	expect_nothing(spool);
	add(spool, "later");
	spool_resume(spool, 0);
	expect_sent(spool, "direct", 1);
	expect_sent(spool, "later", 2);
	spool_free(spool);
}
END_TEST

START_TEST(the_oldest_messages_are_dropped_when_there_are_too_many)
{
	Spool *spool = spool_new(2, 100000);

	ck_assert_uint_eq(add(spool, "one"), 0);
	ck_assert_uint_eq(add(spool, "two"), 0);
	ck_assert_uint_eq(add(spool, "three"), 1);
	expect_sent(spool, "two", 2);
	ck_assert_uint_eq(add(spool, "four"), 0); /* one that had been sent was dropped */
	expect_sent(spool, "three", 3);
	expect_sent(spool, "four", 4);
	expect_nothing(spool);
	ck_assert_uint_eq(spool_resume(spool, 1),
	                  1); /* the second message, which may have been lost */
	ck_assert_uint_eq(spool_resume(spool, 1), 0);
	spool_free(spool);
}
END_TEST

START_TEST(the_oldest_messages_are_dropped_when_they_take_too_much_memory)
{
	Spool           *spool = spool_new(100, 3000);
	g_autofree char *kilobyte = g_strnfill(1000, 'x');
	g_autofree char *much = g_strnfill(4000, 'x');

	ck_assert_uint_eq(add(spool, kilobyte), 0);
	ck_assert_uint_eq(add(spool, kilobyte), 0);
	ck_assert_uint_eq(add(spool, kilobyte), 1);
	ck_assert_uint_eq(add(spool, much), 3); /* one of them is the new message */
	expect_nothing(spool);
	ck_assert_uint_eq(add(spool, "small"), 0);
	expect_sent(spool, "small", 5);
	spool_free(spool);
}
END_TEST

static void
add_move(Spool *spool, MoveType type)
{
	char payload[] = {(char) type, '\0'};
	g_autoptr(VmqMsg) msg = message_of("#move", payload, 2);

	ck_assert_uint_eq(spool_add(spool, msg, NULL), 0);
}

START_TEST(a_session_that_moves_is_not_dropped_and_drops_no_other_messages)
{
	Spool           *spool = spool_new(2, 10000);
	g_autofree char *much = g_strnfill(4000, 'x');

	add(spool, much);
	add_move(spool, MOVE_STATE);
	add(spool, much);
	add_move(spool, MOVE_STATE);
	expect_sent(spool, much, 1);
	expect_sent(spool, "\1", 2);
	ck_assert_uint_eq(add(spool, "one"), 0); /* one that had been sent was dropped */
	ck_assert_uint_eq(add(spool, "two"), 1);
	ck_assert_uint_eq(spool_get_length(spool), 4);
	ck_assert_uint_eq(spool_resume(spool, 0), 1);
	expect_sent(spool, "\1", 2);
	expect_sent(spool, "\1", 4);
	expect_sent(spool, "one", 5);
	expect_sent(spool, "two", 6);
	expect_nothing(spool);
	spool_acknowledge(spool, 6);
	ck_assert_uint_eq(spool_get_length(spool), 0);
	spool_free(spool);
}
END_TEST

START_TEST(a_peer_that_names_more_messages_than_were_sent_gets_all_again)
{
	static const uint64_t numbers[] = {3, 70, INT64_MAX, UINT64_MAX - 1, UINT64_MAX};

	for (size_t i = 0; i < G_N_ELEMENTS(numbers); i++) {
		Spool *spool = spool_new(2, 100000);

		add(spool, "one");
		expect_sent(spool, "one", 1);
		add(spool, "two");
		expect_sent(spool, "two", 2);
		add(spool, "three"); /* the first one is dropped */
		ck_assert_uint_eq(spool_resume(spool, numbers[i]), 0);
		expect_sent(spool, "two", 2);
		expect_sent(spool, "three", 3);
		spool_drop_sent(spool);
		ck_assert_uint_eq(spool_resume(spool, 0), 0);
		expect_nothing(spool);
		ck_assert_uint_eq(spool_next_number(spool), 4);
		spool_free(spool);
	}
}
END_TEST

/* The peer may then still know a number from before. */
START_TEST(numbers_go_on_when_a_forgotten_peer_comes_back)
{
	Spool *spool = spool_new(100, 100000);

	spool_number_from(spool, 3); /* 1 and 2 were sent before */
	add(spool, "new");
	add(spool, "newer");
	ck_assert_uint_eq(spool_resume(spool, 2), 0);
	expect_sent(spool, "new", 3);
	expect_sent(spool, "newer", 4);
	ck_assert_uint_eq(spool_resume(spool, 2), 0); /* the link broke before they arrived */
	expect_sent(spool, "new", 3);
	expect_sent(spool, "newer", 4);
	spool_free(spool);
}
END_TEST

START_TEST(an_acknowledgement_of_unsent_messages_changes_nothing)
{
	Spool *spool = spool_new(100, 100000);

	add(spool, "one");
	add(spool, "two");
	expect_sent(spool, "one", 1);
	spool_acknowledge(spool, UINT64_MAX);
	expect_sent(spool, "two", 2);
	spool_resume(spool, 0);
	expect_sent(spool, "one", 1);
	spool_free(spool);
}
END_TEST

START_TEST(a_message_that_is_not_sent_needs_no_acknowledgement)
{
	Spool *spool = spool_new(100, 100000);

	add(spool, "expired");
	expect_sent(spool, "expired", 1);
	spool_remove_last_sent(spool);
	ck_assert_uint_eq(spool_get_length(spool), 0);

	add(spool, "sent");
	add(spool, "expired");
	add(spool, "expired too");
	expect_sent(spool, "sent", 2);
	expect_sent(spool, "expired", 3);
	spool_remove_last_sent(spool);
	expect_sent(spool, "expired too", 4);
	spool_remove_last_sent(spool);
	ck_assert_uint_eq(spool_get_length(spool), 1);
	spool_acknowledge(spool, 2);
	ck_assert_uint_eq(spool_get_length(spool), 0);

	add(spool, "expired");
	add(spool, "sent");
	expect_sent(spool, "expired", 5);
	spool_remove_last_sent(spool);
	expect_sent(spool, "sent", 6);
	ck_assert_uint_eq(spool_get_length(spool), 1);
	spool_resume(spool, 5); /* the link broke */
	expect_sent(spool, "sent", 6);
	spool_acknowledge(spool, 6);
	ck_assert_uint_eq(spool_get_length(spool), 0);
	spool_free(spool);
}
END_TEST

START_TEST(what_follows_the_present_messages_does_not_wait_for_later_ones)
{
	Spool   *spool = spool_new(100, 100000);
	uint64_t end = 0;

	add(spool, "earlier");
	ck_assert(!spool_has_sent(spool, &end));
	add(spool, "later");
	expect_sent(spool, "earlier", 1);
	ck_assert(spool_has_sent(spool, &end));
	spool_resume(spool, 0);
	ck_assert(!spool_has_sent(spool, &end));
	spool_free(spool);
}
END_TEST

START_TEST(after_a_restart_the_peer_may_know_later_numbers_than_the_journal)
{
	Spool *spool = spool_new(100, 100000);
	g_autoptr(VmqMsg) arrived = message_of("a", "arrived", 2);
	g_autoptr(VmqMsg) other = message_of("a", "other", 2);
	g_autoptr(VmqMsg) unnumbered = message_of("a", "unnumbered", 1);

	spool_keep(spool, VMQ_ADDR_NONE, 1000);
	spool_restore(spool, arrived, 17);
	spool_restore(spool, other, 30);
	spool_restore(spool, unnumbered, 0);
	ck_assert_uint_eq(spool_resume(spool, 20), 0);
	expect_sent(spool, "other", 30);
	expect_sent(spool, "unnumbered", 1000);
	ck_assert_uint_eq(spool_resume(spool, 40), 0);
	expect_sent(spool, "unnumbered", 1000);
	ck_assert_uint_eq(spool_next_number(spool), 1001);
	spool_free(spool);
}
END_TEST

static void
note(VmqMsg *msg, uint64_t number, bool is_sent, void *data)
{
	g_string_append_printf(data, "%.*s%d%s ", (int) msg_payload(msg).size,
	                       (const char *) msg_payload(msg).data, (int) number,
	                       is_sent ? "+" : "-");
}

START_TEST(messages_can_be_listed_before_they_are_dropped)
{
	Spool *spool = spool_new(100, 100000);
	g_autoptr(GString) found = g_string_new(NULL);

	for (char payload[] = "a"; payload[0] <= 'd'; payload[0]++)
		add(spool, payload);
	spool_foreach(spool, true, note, found);
	ck_assert_str_eq(found->str, "");
	expect_sent(spool, "a", 1);
	expect_sent(spool, "b", 2);
	spool_foreach(spool, true, note, found);
	spool_foreach(spool, false, note, found);
	ck_assert_str_eq(found->str, "a1+ b2+ a1+ b2+ c3- d4- ");
	spool_free(spool);
}
END_TEST

START_TEST(qos_0_pushes_no_acknowledged_message_out)
{
	g_autoptr(VmqMsg) cheap = message_of("a", "cheap", 0);
	Spool *spool = spool_new(4, 100000);

	add(spool, "one");
	spool_add(spool, cheap, NULL);
	add(spool, "two");
	spool_add(spool, cheap, NULL);
	expect_sent(spool, "one", 1);
	expect_sent(spool, "cheap", 2);
	ck_assert_uint_eq(add(spool, "three"), 0); /* for the one that was sent */
	ck_assert_uint_eq(add(spool, "four"), 1);
	ck_assert_uint_eq(spool_add(spool, cheap, NULL), 1);
	expect_sent(spool, "two", 3);
	ck_assert_uint_eq(spool_resume(spool, 0), 0);
	expect_sent(spool, "one", 1);
	expect_sent(spool, "two", 3);
	expect_sent(spool, "three", 5);
	expect_sent(spool, "four", 6);
	expect_nothing(spool);
	spool_free(spool);
}
END_TEST

START_TEST(a_full_spool_keeps_the_newest_qos_0_behind_an_acknowledged_message)
{
	g_autoptr(VmqMsg) cheap = message_of("a", "cheap", 0);
	Spool   *spool = spool_new(1000, 1000000);
	unsigned n_dropped = 0;

	add(spool, "one");
	for (unsigned i = 1; i < 5000; i++) {
		n_dropped += spool_add(spool, cheap, NULL);
		ck_assert_uint_ge(spool_get_length(spool), MIN(i + 1, 960));
	}
	ck_assert_uint_eq(spool_get_length(spool) + n_dropped, 5000);
	expect_sent(spool, "one", 1);
	for (unsigned number = n_dropped + 2; number <= 5000; number++)
		expect_sent(spool, "cheap", number);
	expect_nothing(spool);
	spool_free(spool);
}
END_TEST

START_TEST(there_is_no_room_if_qos_0_would_be_dropped)
{
	g_autoptr(VmqMsg) cheap = message_of("a", "cheap", 0);
	g_autoptr(VmqMsg) dear = message_of("a", "dear", 1);
	Spool *spool = spool_new(2, 100000);

	add(spool, "one");
	expect_sent(spool, "one", 1);
	ck_assert(spool_has_room(spool, cheap));
	spool_add(spool, cheap, NULL);
	ck_assert(!spool_has_room(spool, cheap) && !spool_has_room(spool, dear));
	ck_assert_uint_eq(spool_get_size(spool).n, 1);
	expect_sent(spool, "cheap", 2);
	spool_remove_last_sent(spool);
	ck_assert_uint_eq(add(spool, "two"), 0);
	ck_assert(!spool_has_room(spool, cheap) && spool_has_room(spool, dear));
	spool_free(spool);
}
END_TEST

START_TEST(only_jobs_with_qos_0_are_dropped_for_other_members)
{
	VmqDraft draft = draft_of("a", "job", 0);
	Spool   *spool = spool_new(100, 100000);

	for (unsigned i = 0; i < 4; i++) {
		draft.qos = i % 2;
		draft.group = i < 2 ? "$share/pool/a" : NULL;

		g_autoptr(VmqMsg) msg = msg_freeze(&draft, 0);

		spool_add(spool, msg, NULL);
	}
	spool_drop_qos0_jobs(spool);
	for (unsigned number = 2; number <= 4; number++)
		expect_sent(spool, "job", number);
	expect_nothing(spool);
	spool_free(spool);
}
END_TEST

#define MODEL_LIMIT 200

/* What a spool should have: the numbers, of which those that 3 does not divide have QoS 0. */
typedef struct {
	uint64_t numbers[MODEL_LIMIT + 1];
	unsigned n, n_sent;
} Model;

static void
model_remove(Model *model, unsigned i)
{
	memmove(model->numbers + i, model->numbers + i + 1, (--model->n - i) * sizeof(uint64_t));
	model->n_sent -= i < model->n_sent;
}

static void
model_add(Model *model, Spool *spool)
{
	uint64_t         number = spool_next_number(spool);
	g_autofree char *text = g_strdup_printf("%" G_GUINT64_FORMAT, number);
	g_autoptr(VmqMsg) msg = message_of("a", text, number % 3 == 0);

	spool_add(spool, msg, NULL);
	model->numbers[model->n++] = number;
	if (model->n > MODEL_LIMIT && model->numbers[0] % 3 == 0) {
		for (unsigned i = 0; i < model->n && model->n > MODEL_LIMIT - MODEL_LIMIT / 32;)
			if (model->numbers[i] % 3 != 0)
				model_remove(model, i);
			else
				i++;
	}
	if (model->n > MODEL_LIMIT)
		model_remove(model, 0);
}

static void
model_send(Model *model, Spool *spool)
{
	uint64_t         number = model->numbers[model->n_sent++];
	g_autofree char *text = g_strdup_printf("%" G_GUINT64_FORMAT, number);

	ck_assert(spool_sends_qos0(spool) == (number % 3 != 0));
	expect_sent(spool, text, number);
	if (number % 3 != 0) {
		spool_remove_last_sent(spool);
		model_remove(model, model->n_sent - 1);
	}
}

START_TEST(qos_0_leaves_once_and_in_its_place_among_messages_that_stay)
{
	g_autoptr(GRand) dice = g_rand_new_with_seed(1);
	Spool *spool = spool_new(MODEL_LIMIT, 1000000);
	Model  model = {0};

	for (unsigned step = 0; step < 20000; step++) {
		int roll = g_rand_int_range(dice, 0, 400);

		if (roll < 200) {
			model_add(&model, spool);
		} else if (roll < 397 && model.n_sent < model.n) {
			model_send(&model, spool);
		} else if (roll == 397) {
			spool_resume(spool, 0);
			model.n_sent = 0;
		} else if (roll > 397 && model.n_sent > 0) {
			unsigned n = (unsigned) g_rand_int_range(dice, 0, (int) model.n_sent) + 1;

			spool_acknowledge(spool, model.numbers[n - 1]);
			while (n-- > 0)
				model_remove(&model, 0);
		}
		ck_assert_uint_eq(spool_get_length(spool), model.n);
	}
	spool_free(spool);
}
END_TEST

static bool
on_commit(G_GNUC_UNUSED void *store, G_GNUC_UNUSED const VmqBytes *units, G_GNUC_UNUSED size_t *n)
{
	return true;
}

START_TEST(a_restored_number_is_sent_only_when_the_journal_of_this_start_is_safe)
{
	static const VmqJournalOps ops = {.commit = on_commit};
	Spool                     *spool = spool_new(100, 100000);
	VmqMsg                    *msg = message_of("a", "restored", 2);
	uint64_t                   number = 0;

	workers_start(1);
	ck_assert(vmq_journal_open(NULL, &ops, NULL, 0));
	spool_keep(spool, VMQ_ADDR_NONE, 1000);
	spool_restore(spool, msg, 17);
	ck_assert_ptr_null(spool_send(spool, &number));
	TURN_UNTIL(spool_send(spool, &number) != NULL);
	ck_assert_uint_eq(number, 17);
	spool_free(spool);
	vmq_msg_unref(msg);
	journal_stop();
	journal_close();
	workers_stop();
}
END_TEST

UNIT_MAIN("spool", a_restored_number_is_sent_only_when_the_journal_of_this_start_is_safe,
          a_full_spool_keeps_the_newest_qos_0_behind_an_acknowledged_message,
          there_is_no_room_if_qos_0_would_be_dropped,
          only_jobs_with_qos_0_are_dropped_for_other_members,
          qos_0_leaves_once_and_in_its_place_among_messages_that_stay,
          qos_0_pushes_no_acknowledged_message_out, messages_can_be_listed_before_they_are_dropped,
          after_a_restart_the_peer_may_know_later_numbers_than_the_journal,
          what_follows_the_present_messages_does_not_wait_for_later_ones,
          a_message_that_is_not_sent_needs_no_acknowledgement,
          messages_are_sent_in_order_and_again_until_they_are_acknowledged,
          a_message_that_was_sent_at_once_is_sent_again_when_the_link_breaks,
          the_oldest_messages_are_dropped_when_there_are_too_many,
          the_oldest_messages_are_dropped_when_they_take_too_much_memory,
          a_session_that_moves_is_not_dropped_and_drops_no_other_messages,
          a_peer_that_names_more_messages_than_were_sent_gets_all_again,
          numbers_go_on_when_a_forgotten_peer_comes_back,
          an_acknowledgement_of_unsent_messages_changes_nothing)
