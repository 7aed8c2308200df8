/* SPDX-License-Identifier: Apache-2.0 */
/*
 * busy.c - publishes on all other workers, while later plugins start and while they end
 *
 * exit() frees the state at once, which is safe only if all calls that were given to other workers
 * are done.
 */
#include "tiny.h"

#define PUBLISHES 100

typedef struct {
	const Tiny *tiny;
	unsigned    left;
	unsigned    worker;
} Task;

/* Publishes one message per turn, so that the worker can do other work in between. */
static void
on_turn(void *data)
{
	Task *task = data;

	tiny_publish(task->tiny, "busy", "word");
	if (--task->left > 0)
		vmq_invoke(task->worker, on_turn, task, g_free);
	else
		g_free(task);
}

static void
on_last_turn(void *state)
{
	for (unsigned i = 0; i < PUBLISHES; i++)
		tiny_publish(state, "busy", "last word");
	tiny_say(state, "finished", "everything");
}

static void on_answer(void *state);

/* Slow enough that it is under way whenever control looks. */
static void
on_question(void *state)
{
	vmq_invoke(0, on_answer, state, NULL);
	g_usleep(20000);
	tiny_say(state, "answered", "again");
}

static void
on_answer(void *state)
{
	vmq_invoke(vmq_workers() - 1, on_question, state, NULL);
}

/* With a word, control keeps asking another worker for as long as it has turns. */
static void
on_stopping(void *state)
{
	for (unsigned i = 1; i < vmq_workers(); i++)
		vmq_invoke(i, on_last_turn, state, NULL);
	if (((Tiny *) state)->word != NULL)
		on_answer(state);
}

static void *
start(VmqHost *host, const VmqConf *conf, GError **error)
{
	Tiny *tiny = tiny_init(host, conf, error);

	for (unsigned i = 1; i < vmq_workers(); i++) {
		Task *task = g_new0(Task, 1);

		*task = (Task){tiny, PUBLISHES, i};
		vmq_invoke(i, on_turn, task, g_free);
	}
	return tiny;
}

static const VmqHooks hooks = {VMQ_HOOKS_INIT, .on_stopping = on_stopping};

VMQ_PLUGIN_DEFINE(busy, "A tiny plugin", tiny_options, &hooks, start, tiny_exit);
