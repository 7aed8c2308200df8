/* SPDX-License-Identifier: Apache-2.0 */
/* agenda.c - the tasks that a worker does at the end of a turn */
#include "run/agenda.h"

#include <glib.h>

#define LEAST_ROOM 64

void
agenda_clear(Agenda *agenda)
{
	for (unsigned phase = 0; phase < TURN_N_PHASES; phase++)
		g_free(agenda->lists[phase].tasks);
	*agenda = (Agenda){0};
}

/* Closes the gaps. Afterwards at least half of the list is free. */
G_GNUC_NO_INLINE static void
make_room(TaskList *list)
{
	uint32_t n = 0;

	for (uint32_t i = list->first; i < list->end; i++) {
		if (list->tasks[i] == NULL)
			continue;
		list->tasks[i]->place = n;
		list->tasks[n++] = list->tasks[i];
	}
	list->first = 0;
	list->end = n;
	list->room = MAX(LEAST_ROOM, 2 * n);
	list->tasks = g_renew(TurnTask *, list->tasks, list->room);
}

void
agenda_add(Agenda *agenda, TurnPhase phase, TurnTask *task)
{
	TaskList *list = &agenda->lists[phase];

	if (task->phase_plus_1 != 0)
		return;
	if (G_UNLIKELY(list->end == list->room))
		make_room(list);
	task->phase_plus_1 = (uint8_t) (phase + 1);
	task->place = list->end++;
	list->tasks[task->place] = task;
	agenda->n[phase]++;
}

static void
leave(Agenda *agenda, unsigned phase, TurnTask *task)
{
	task->phase_plus_1 = 0;
	if (--agenda->n[phase] == 0)
		agenda->lists[phase].first = agenda->lists[phase].end = 0;
}

void
agenda_remove(Agenda *agenda, TurnTask *task)
{
	if (task->phase_plus_1 == 0)
		return;

	unsigned phase = task->phase_plus_1 - 1U;

	agenda->lists[phase].tasks[task->place] = NULL;
	leave(agenda, phase, task);
}

void
agenda_run_next(Agenda *agenda, TurnPhase phase)
{
	TaskList *list = &agenda->lists[phase];
	TurnTask *task;

	do
		task = list->tasks[list->first++];
	while (task == NULL);
	leave(agenda, phase, task);
	task->run(task);
}
