/* SPDX-License-Identifier: Apache-2.0 */
#include "common/fair_queue.h"
#include "unit.h"

static FairItem   items[16];
static FairQueue *queue;

static void
setup(void)
{
	memset(items, 0, sizeof(items));
	queue = fair_queue_new();
}

/* Pushes one item for each character of `keys`, which is its key. */
static void
push(const char *keys)
{
	for (unsigned i = 0; keys[i] != '\0'; i++) {
		char key[] = {keys[i], '\0'};

		ck_assert(fair_queue_push(queue, key, 10, &items[i], &items[i]));
	}
}

/* Pops all items, and compares their order. An item is named by its index, one digit. */
static void
expect(const char *order)
{
	g_autoptr(GString) text = g_string_new(NULL);

	for (FairItem *item; (item = fair_queue_pop(queue)) != NULL;)
		g_string_append_printf(text, "%d", (int) (item - items));
	ck_assert_str_eq(text->str, order);
	fair_queue_free(queue);
}

START_TEST(keys_take_turns)
{
	setup();
	push("aaaaabbc");
	expect("05716234");
}
END_TEST

START_TEST(the_number_of_items_of_one_key_is_limited)
{
	setup();
	push("aab");
	ck_assert(!fair_queue_push(queue, "a", 2, &items[3], &items[3]));
	ck_assert(fair_queue_push(queue, "b", 2, &items[4], &items[4]));
	ck_assert(fair_queue_push(queue, "c", 2, &items[5], &items[5]));
	expect("02514");
}
END_TEST

START_TEST(an_item_can_be_removed_before_its_turn)
{
	setup();
	push("aabb");
	ck_assert(fair_queue_remove(queue, &items[0]));
	ck_assert(fair_queue_remove(queue, &items[2]));
	ck_assert(fair_queue_remove(queue, &items[3])); /* the last one of its key */
	ck_assert(!fair_queue_remove(queue, &items[3]));
	expect("1");
}
END_TEST

UNIT_MAIN("auth-fair_queue", keys_take_turns, the_number_of_items_of_one_key_is_limited,
          an_item_can_be_removed_before_its_turn)
