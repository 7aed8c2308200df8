/* SPDX-License-Identifier: Apache-2.0 */
/* sender.c - the thread on which the driver of an export runs */
#include "sender.h"

#include "batch.h"
#include "settings.h"

#include <vibemq/loop.h>

struct Sender {
	VmqSerial  *serial;
	SenderDone  done; /* NULL: it is ending */
	void       *data;
	GPtrArray  *ending;
	atomic_bool is_cancelled;

	/* Only the thread uses these. */
	Settings *opened;
	void     *state;
};

typedef struct {
	Sender    *sender; /* a reference */
	Settings  *settings;
	GPtrArray *items;
	Attempt    attempt;
	bool       has_succeeded;
} Job;

Sender *
sender_new(SenderDone done, void *data)
{
	Sender *sender = g_atomic_rc_box_new0(Sender);

	sender->serial = vmq_serial_new();
	sender->done = done;
	sender->data = data;
	return sender;
}

static void
close_driver(void *data)
{
	Sender *sender = data;

	if (sender->state != NULL)
		sender->opened->driver->close(g_steal_pointer(&sender->state));
	g_clear_pointer(&sender->opened, settings_unref);
}

static void
work(void *data)
{
	Job    *job = data;
	Sender *sender = job->sender;

	if (sender->opened != job->settings) {
		close_driver(sender);
		sender->opened = g_atomic_rc_box_acquire(job->settings);
	}
	job->has_succeeded = batch_run(&job->attempt, &sender->state, job->items);
	if (!job->has_succeeded)
		close_driver(sender);
}

static void
on_done(void *data)
{
	Job    *job = data;
	Sender *sender = job->sender;

	if (sender->done != NULL)
		sender->done(sender->data, job->items, job->has_succeeded ? NULL : &job->attempt);
	g_ptr_array_unref(job->items);
	g_free(job->attempt.error);
	settings_unref(job->settings);
	g_atomic_rc_box_release(sender);
	g_free(job);
}

void
sender_send(Sender *sender, Settings *settings, GPtrArray *items)
{
	Job *job = g_new(Job, 1);

	*job = (Job){.sender = g_atomic_rc_box_acquire(sender),
	             .settings = g_atomic_rc_box_acquire(settings),
	             .items = items,
	             .attempt = {.settings = settings, .is_cancelled = &sender->is_cancelled}};
	sender->is_cancelled = false;
	vmq_serial_add(sender->serial, work, on_done, job);
}

void
sender_interrupt(Sender *sender)
{
	sender->is_cancelled = true;
}

static void
join(Sender *sender)
{
	g_ptr_array_remove(g_steal_pointer(&sender->ending), sender);
	vmq_serial_free(sender->serial);
}

static void
on_closed(void *data)
{
	Sender *sender = data;

	if (sender->ending != NULL)
		join(sender);
	g_atomic_rc_box_release(sender);
}

void
sender_end(Sender *sender, GPtrArray *ending)
{
	sender_interrupt(sender);
	sender->done = NULL;
	sender->ending = ending;
	g_ptr_array_add(ending, sender);
	vmq_serial_add(sender->serial, close_driver, on_closed, sender);
}

void
senders_await(GPtrArray *ending)
{
	while (ending->len > 0)
		join(ending->pdata[0]);
}
