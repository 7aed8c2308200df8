/* SPDX-License-Identifier: Apache-2.0 */
#include "run/agenda.h"
#include "unit.h"

#include <glib.h>

typedef struct {
	TurnTask task;
	char     name;
} Task;

static Agenda   agenda;
static GString *ran;
static Task     a, b, c;

static void
on_task(TurnTask *task)
{
	g_string_append_c(ran, ((Task *) task)->name);
}

static void
setup(void)
{
	agenda = (Agenda){0};
	ran = g_string_new(NULL);
	a = (Task){.task.run = on_task, .name = 'a'};
	b = (Task){.task.run = on_task, .name = 'b'};
	c = (Task){.task.run = on_task, .name = 'c'};
}

static void
teardown(void)
{
	g_string_free(ran, TRUE);
	agenda_clear(&agenda);
}

static void
run_all(TurnPhase phase)
{
	while (agenda.n[phase] > 0)
		agenda_run_next(&agenda, phase);
	ck_assert_uint_eq(agenda.lists[phase].end, 0);
}

START_TEST(tasks_of_a_phase_run_in_the_order_in_which_they_were_added)
{
	setup();
	agenda_add(&agenda, TURN_POST, &b.task);
	agenda_add(&agenda, TURN_FLUSH, &c.task);
	agenda_add(&agenda, TURN_POST, &a.task);
	run_all(TURN_POST);
	ck_assert_str_eq(ran->str, "ba");
	run_all(TURN_FLUSH);
	ck_assert_str_eq(ran->str, "bac");
	teardown();
}
END_TEST

START_TEST(a_task_is_on_an_agenda_only_once)
{
	setup();
	agenda_add(&agenda, TURN_POST, &a.task);
	agenda_add(&agenda, TURN_POST, &b.task);
	agenda_add(&agenda, TURN_POST, &a.task);
	agenda_add(&agenda, TURN_FREE, &a.task);
	ck_assert_uint_eq(agenda.n[TURN_POST], 2);
	ck_assert_uint_eq(agenda.n[TURN_FREE], 0);
	run_all(TURN_POST);
	ck_assert_str_eq(ran->str, "ab");
	teardown();
}
END_TEST

START_TEST(a_task_that_has_run_may_be_added_again)
{
	setup();
	for (unsigned i = 0; i < 3; i++) {
		agenda_add(&agenda, TURN_FREE, &a.task);
		run_all(TURN_FREE);
	}
	ck_assert_str_eq(ran->str, "aaa");
	teardown();
}
END_TEST

START_TEST(a_removed_task_does_not_run)
{
	Task *tasks[] = {&a, &b, &c};

	setup();
	for (unsigned gone = 0; gone < 3; gone++) {
		for (unsigned i = 0; i < 3; i++)
			agenda_add(&agenda, TURN_POST, &tasks[i]->task);
		agenda_remove(&agenda, &tasks[gone]->task);
		agenda_remove(&agenda, &tasks[gone]->task); /* nothing */
		ck_assert_uint_eq(agenda.n[TURN_POST], 2);
		run_all(TURN_POST);
	}
	ck_assert_str_eq(ran->str, "bcacab");
	teardown();
}
END_TEST

START_TEST(a_phase_that_is_never_empty_keeps_its_order_and_does_not_grow)
{
	setup();
	agenda_add(&agenda, TURN_WORK, &a.task);
	agenda_add(&agenda, TURN_WORK, &b.task);
	for (unsigned i = 0; i < 1000; i++) {
		agenda_add(&agenda, TURN_WORK, &c.task);
		agenda_run_next(&agenda, TURN_WORK);
		ck_assert_int_eq(ran->str[i], "ab"[i % 2]);
		agenda_add(&agenda, TURN_WORK, i % 2 == 0 ? &a.task : &b.task);
		agenda_remove(&agenda, &c.task);
	}
	ck_assert_uint_lt(agenda.lists[TURN_WORK].room, 100);
	teardown();
}
END_TEST

START_TEST(there_can_be_any_number_of_tasks)
{
	Task many[1000];

	setup();
	for (unsigned i = 0; i < G_N_ELEMENTS(many); i++) {
		many[i] = (Task){.task.run = on_task, .name = (char) ('a' + i % 26)};
		agenda_add(&agenda, TURN_FLUSH, &many[i].task);
	}
	run_all(TURN_FLUSH);
	for (unsigned i = 0; i < G_N_ELEMENTS(many); i++)
		ck_assert_int_eq(ran->str[i], many[i].name);
	teardown();
}
END_TEST

UNIT_MAIN("agenda", a_phase_that_is_never_empty_keeps_its_order_and_does_not_grow,
          there_can_be_any_number_of_tasks,
          tasks_of_a_phase_run_in_the_order_in_which_they_were_added,
          a_task_is_on_an_agenda_only_once, a_task_that_has_run_may_be_added_again,
          a_removed_task_does_not_run)
