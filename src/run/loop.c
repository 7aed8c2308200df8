/* SPDX-License-Identifier: Apache-2.0 */
/* loop.c - functions of <vibemq/loop.h>: watches, timers, calls to other workers, vmq_retire() */
#include <vibemq/loop.h>

#include "base/container.h"
#include "run/worker.h"

#include <sys/epoll.h>

#include <internal/workers.h>

/* ---- watches ---- */

struct VmqWatch {
	Watch        watch;
	VmqWatchFunc func;
	void        *data;
};

static uint32_t
to_epoll(VmqIo wanted)
{
	return (wanted & VMQ_IO_READ ? EPOLLIN : 0u) | (wanted & VMQ_IO_WRITE ? EPOLLOUT : 0u);
}

static void
on_ready(Watch *base, uint32_t events)
{
	VmqWatch *watch = container_of(base, VmqWatch, watch);
	unsigned  ready = 0;

	if (events & (EPOLLIN | EPOLLHUP))
		ready |= VMQ_IO_READ;
	if (events & EPOLLOUT)
		ready |= VMQ_IO_WRITE;
	if (events & EPOLLERR)
		ready |= VMQ_IO_ERROR;
	watch->func(base->fd, (VmqIo) ready, watch->data);
}

VmqWatch *
vmq_watch_new(int fd, VmqIo wanted, VmqWatchFunc func, void *data)
{
	VmqWatch *watch = g_new(VmqWatch, 1);

	*watch = (VmqWatch){{.fd = fd, .on_ready = on_ready}, func, data};
	worker_watch(worker_here(), &watch->watch, to_epoll(wanted));
	return watch;
}

void
vmq_watch_set(VmqWatch *watch, VmqIo wanted)
{
	worker_rewatch(worker_here(), &watch->watch, to_epoll(wanted));
}

void
vmq_watch_free(VmqWatch *watch)
{
	if (watch == NULL)
		return;
	worker_unwatch(worker_here(), &watch->watch);
	g_free(watch);
}

/* ---- timers ---- */

struct VmqTimer {
	Timer        timer;
	VmqTimerFunc func;
	void        *data;
};

static void
on_due(Timer *base)
{
	VmqTimer *timer = container_of(base, VmqTimer, timer);

	timer->func(timer->data);
}

VmqTimer *
vmq_timer_new(VmqTimerFunc func, void *data)
{
	VmqTimer *timer = g_new(VmqTimer, 1);

	*timer = (VmqTimer){{.func = on_due}, func, data};
	return timer;
}

void
vmq_timer_set(VmqTimer *timer, unsigned in_ms)
{
	worker_set_timer(worker_here(), &timer->timer, vmq_now_ms() + in_ms);
}

void
vmq_timer_stop(VmqTimer *timer)
{
	worker_stop_timer(worker_here(), &timer->timer);
}

void
vmq_timer_free(VmqTimer *timer)
{
	if (timer == NULL)
		return;
	vmq_timer_stop(timer);
	g_free(timer);
}

/* ---- calls ---- */

typedef struct {
	Mail          mail;
	VmqInvokeFunc func, drop;
	void         *data;
} Call;

static void
on_open(Mail *mail)
{
	Call *call = container_of(mail, Call, mail);

	call->func(call->data);
	g_free(call);
}

static void
on_drop(Mail *mail)
{
	Call *call = container_of(mail, Call, mail);

	if (call->drop != NULL)
		call->drop(call->data);
	g_free(call);
}

void
vmq_invoke(unsigned worker, VmqInvokeFunc func, void *data, VmqInvokeFunc drop)
{
	Call *call = g_new(Call, 1);

	*call = (Call){{.open = on_open, .drop = on_drop}, func, drop, data};
	worker_post(worker, &call->mail);
}

/* ---- retiring ---- */

/*
 * Is sent from worker to worker, and leaves each when it has ended a turn. A turn can take mail
 * several times, so that the mail has arrived is not enough.
 */
typedef struct {
	TurnTask       turn_end;
	void          *data;
	GDestroyNotify destroy;
	unsigned       next, home; /* workers */
} Retired;

static void
destroy_retired(void *data)
{
	Retired *retired = data;

	retired->destroy(retired->data);
	g_free(retired);
}

static void
on_visit(void *data)
{
	Retired *retired = data;

	worker_at_turn_end(worker_here(), TURN_FREE, &retired->turn_end);
}

static void
visit_next(TurnTask *turn_end)
{
	Retired *retired = container_of(turn_end, Retired, turn_end);

	while (retired->next < vmq_workers() && vmq_worker_is_idle(retired->next))
		retired->next++;
	if (retired->next == vmq_workers())
		vmq_invoke(retired->home, destroy_retired, retired, destroy_retired);
	else
		vmq_invoke(retired->next++, on_visit, retired, destroy_retired);
}

void
vmq_retire(void *data, GDestroyNotify destroy)
{
	Retired *retired = g_new(Retired, 1);

	*retired = (Retired){.turn_end.run = visit_next,
	                     .data = data,
	                     .destroy = destroy,
	                     .home = vmq_worker_here()};
	visit_next(&retired->turn_end);
}
