/* SPDX-License-Identifier: Apache-2.0 */
/* test-outcomes.c - when the hook on_outcome runs, and what it is told of late messages */
#include "core/common/hooks.h"
#include "core/deliver.h"
#include "core/plugins/outcome.h"
#include "messages.h"
#include "queue_fixture.h"

#define CHANGE  "the change"
#define RECEIPT "its receipt"

static GString *told;
static bool     publishes;

static void
write_session(const char *name)
{
	journal_write(&(Record){RECORD_SESSION, .session = *name, .client_id = vmq_bytes(name)});
}

static void
on_outcome(G_GNUC_UNUSED void *unused, const VmqOutcome *outcome)
{
	g_string_append_printf(told, "%d %s;", outcome->kind,
	                       outcome->client_id != NULL ? outcome->client_id : "-");
	write_session(RECEIPT);
	if (publishes)
		vmq_publish(NULL, &(VmqDraft){vmq_bytes("cmd/again"), .expiry_s = VMQ_NO_EXPIRY});
}

static void
start(void)
{
	queue_fixture_start(&(Limits){.max_journal_bytes = 1 << 30});
	told = g_string_new(NULL);
	vmq_outcomes_watch(NULL, "cmd/#");
	hooks_add("test", &(VmqHooks){VMQ_HOOKS_INIT, .on_outcome = on_outcome}, NULL);
	hooks_open();
}

static void
stop(void)
{
	outcomes_stop_worker();
	g_string_free(told, TRUE);
	queue_fixture_stop();
}

static void
report(const char *topic)
{
	g_autoptr(VmqMsg) msg = message_of(topic, "", 1);

	outcomes_add(&(VmqOutcome){VMQ_OUTCOME_ACKNOWLEDGED, msg, .client_id = "device"});
}

static guint
find_unit(const char *text)
{
	for (guint i = 0; i < units->len; i++)
		if (memmem(g_bytes_get_data(units->pdata[i], NULL),
		           g_bytes_get_size(units->pdata[i]), text, strlen(text)) != NULL)
			return i;
	ck_abort_msg("no unit has \"%s\"", text);
}

START_TEST(what_the_hook_writes_is_in_the_unit_of_the_change_even_if_that_ends_early)
{
	start();
	for (int ends_early = 0; ends_early < 2; ends_early++) {
		g_ptr_array_set_size(units, 0);
		write_session(CHANGE);
		report("cmd/7");
		if (ends_early)
			journal_end_round();
		let_time_pass();
		ck_assert_uint_eq(find_unit(RECEIPT), find_unit(CHANGE));
	}
	stop();
}
END_TEST

START_TEST(only_watched_topics_have_outcomes_and_not_what_the_hook_publishes)
{
	start();
	publishes = true;
	report("other/7");
	report("cmd/7");
	turn_once();
	ck_assert_str_eq(told->str, "1 device;");

	publishes = false;
	vmq_publish(NULL, &(VmqDraft){vmq_bytes("cmd/again"), .expiry_s = VMQ_NO_EXPIRY});
	turn_once();
	ck_assert_str_eq(told->str, "1 device;7 -;");
	stop();
}
END_TEST

START_TEST(a_message_that_comes_after_the_end_of_its_session_has_an_outcome_unless_that_has_moved)
{
	Match sinks[] = {{.addr = {.slot = 1, .generation = 1}, .qos = 1},
	                 {.addr = {.slot = 2, .generation = 1}, .qos = 1},
	                 {.addr = {.slot = 3, .generation = 1}, .qos = 1}};

	start();
	outcomes_note_gone(sinks[0].addr, &(VmqOutcome){.client_id = "ended", .why = "a reason"});
	outcomes_note_gone(sinks[1].addr, NULL);

	VmqMsg *msg = message_of("cmd/7", "", 1);

	deliver_send(msg, &(Matches){.items = sinks, .n = G_N_ELEMENTS(sinks)});
	vmq_msg_unref(msg);
	turn_once();
	ck_assert_str_eq(told->str, "6 ended;6 -;");
	stop();
}
END_TEST

UNIT_MAIN("outcomes", what_the_hook_writes_is_in_the_unit_of_the_change_even_if_that_ends_early,
          only_watched_topics_have_outcomes_and_not_what_the_hook_publishes,
          a_message_that_comes_after_the_end_of_its_session_has_an_outcome_unless_that_has_moved)
