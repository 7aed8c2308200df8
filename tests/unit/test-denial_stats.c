/* SPDX-License-Identifier: Apache-2.0 */
/* test-denial_stats.c - the window, the table and the events of denials, on a simulated clock */
#include "core/watch/denial_stats.h"

#include "core/common/core.h"
#include "core/message/message.h"
#include "unit.h"

#include <internal/timeline.h>
#include <vibemq/hash.h>
#include <vibemq/loop.h>

#define DAY_S 86400

Core            core;
static int64_t  now_ms = 1;
static unsigned n_events;

int64_t
vmq_now_ms(void)
{
	return now_ms;
}

guint
vmq_str_hash(gconstpointer string)
{
	return g_str_hash(string);
}

void
vmq_counter_add(G_GNUC_UNUSED VmqCounter counter, G_GNUC_UNUSED int64_t amount)
{
}

void
vmq_timeline_add(VmqEventKind kind, G_GNUC_UNUSED VmqLogLevel level,
                 G_GNUC_UNUSED const char *subject, G_GNUC_UNUSED uint64_t count,
                 G_GNUC_UNUSED const char *format, ...)
{
	n_events += kind == VMQ_EVENT_DENIAL;
}

static void
deny(unsigned client)
{
	g_autofree char *id = g_strdup_printf("%u", client);

	denial_stats_add(DENIED_PUBLISH, &(VmqClient){.id = id}, vmq_bytes("t"));
}

static void
expect(uint64_t total, uint64_t of_client_0)
{
	uint64_t totals[N_DENIED_ACTIONS], n = 0;
	g_autoptr(GArray) clients = denial_stats_list(totals);

	for (unsigned i = 0; i < clients->len; i++)
		if (g_str_equal(g_array_index(clients, DeniedClient, i).id, "0"))
			n += g_array_index(clients, DeniedClient, i).n;
	ck_assert_uint_le(clients->len, MIN(total, 1024));
	ck_assert_uint_eq(totals[DENIED_PUBLISH], total);
	ck_assert_uint_eq(n, of_client_0);
}

START_TEST(a_denial_counts_for_five_minutes)
{
	deny(0);
	now_ms += 280000;
	deny(0);
	expect(2, 2);
	now_ms += 20000;
	expect(1, 1);
	now_ms += INT64_C(1000) * DAY_S;
	expect(0, 0);
	denial_stats_clear();
}
END_TEST

START_TEST(a_busy_client_enters_a_full_table_and_stays)
{
	for (unsigned i = 1; i <= 20000; i++, now_ms++) {
		deny(i);
		if (i > 10000 && i % 50 == 0)
			deny(0);
	}
	expect(20200, 200);
	denial_stats_clear();
}
END_TEST

START_TEST(an_old_mistake_hides_no_new_one_and_new_names_cause_no_flood)
{
	n_events = 0;
	for (unsigned s = 0; s < DAY_S; s += 600, now_ms += 600000)
		deny(0);
	ck_assert_uint_eq(n_events, 1);
	for (unsigned i = 1; i < 50; i++)
		deny(i);
	ck_assert_uint_eq(n_events, 2);
	for (unsigned s = 0; s < DAY_S; s += 10, now_ms += 10000)
		deny(s);
	ck_assert_uint_le(n_events, 2 + 24 + 3);
	denial_stats_clear();
}
END_TEST

START_TEST(a_flood_after_a_stray_denial_is_noted_with_its_size_each_day)
{
	for (unsigned day = 0; day < 2; day++, now_ms += INT64_C(1000) * DAY_S) {
		n_events = 0;
		deny(0);
		for (unsigned i = 0; i < 100000; i++, now_ms += 100)
			deny(1);
		ck_assert_uint_eq(n_events, 3); /* the stray one, 100 and 1,000 */
	}
	denial_stats_clear();
}
END_TEST

UNIT_MAIN("denial_stats", a_flood_after_a_stray_denial_is_noted_with_its_size_each_day,
          a_denial_counts_for_five_minutes, a_busy_client_enters_a_full_table_and_stays,
          an_old_mistake_hides_no_new_one_and_new_names_cause_no_flood)
