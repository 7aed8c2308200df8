/* SPDX-License-Identifier: Apache-2.0 */
/* final_read.c - reads what a client has already sent, before the broker ends its connection */
#include "net/final_read.h"

#include "base/container.h"
#include "net/stream/stream.h"
#include "run/worker.h"

struct FinalRead {
	VmqStream     *stream; /* NULL: it is closed */
	FinalReadCheck on_left;
	void          *owner;
	GQueue         waits;
	TurnTask       task;
	Timer          timer;
	unsigned       n_tries; /* these two since the first of the waits began */
	int64_t        due_ms;
};

static bool
must_go_on(const FinalRead *read)
{
	return read->stream != NULL && stream_has_unread(read->stream) &&
	       vmq_now_ms() < read->due_ms && read->n_tries < FINAL_READ_TRIES;
}

static void
try_reading(FinalRead *read)
{
	if (read->waits.length == 0)
		return;
	if (read->stream != NULL) {
		if (!stream_is_half_closed(read->stream) || !read->on_left(read->owner))
			read->n_tries++;
		stream_read_now(read->stream); /* this may call final_read_stop() */
	}
	if (must_go_on(read)) {
		worker_set_timer(worker_here(), &read->timer,
		                 vmq_now_ms() + FINAL_READ_INTERVAL_MS);
		return;
	}
	while (read->waits.length > 0) {
		FinalReadWait *wait = read->waits.head->data;

		final_read_cancel(wait);
		wait->on_done(wait, read->owner);
	}
}

static void
on_task(TurnTask *task)
{
	try_reading(container_of(task, FinalRead, task));
}

static void
on_timer(Timer *timer)
{
	try_reading(container_of(timer, FinalRead, timer));
}

FinalRead *
final_read_new(VmqStream *stream, FinalReadCheck on_left, void *owner)
{
	FinalRead *read = g_new(FinalRead, 1);

	*read = (FinalRead){stream, on_left, owner, .task.run = on_task, .timer.func = on_timer};
	return read;
}

void
final_read_stop(FinalRead *read)
{
	if (read == NULL)
		return;
	read->stream = NULL;
	worker_stop_timer(worker_here(), &read->timer);
	worker_at_turn_end(worker_here(), TURN_POST, &read->task);
}

void
final_read_free(FinalRead *read)
{
	g_assert(read == NULL || (read->stream == NULL && read->waits.length == 0));
	g_free(read);
}

void
final_read_await(FinalRead *read, FinalReadWait *wait,
                 void (*on_done)(FinalReadWait *wait, void *owner))
{
	g_assert(wait->read == NULL && read->stream != NULL);
	if (read->waits.length == 0) {
		read->n_tries = 0;
		read->due_ms = vmq_now_ms() + FINAL_READ_MS;
		worker_at_turn_end(worker_here(), TURN_POST, &read->task);
	}
	*wait = (FinalReadWait){{.data = wait}, read, on_done};
	g_queue_push_tail_link(&read->waits, &wait->link);
}

void
final_read_hurry(FinalRead *read)
{
	if (read != NULL)
		read->due_ms = MIN(read->due_ms, vmq_now_ms() + FINAL_READ_SOON_MS);
}

void
final_read_cancel(FinalReadWait *wait)
{
	if (wait->read != NULL)
		g_queue_unlink(&g_steal_pointer(&wait->read)->waits, &wait->link);
}
