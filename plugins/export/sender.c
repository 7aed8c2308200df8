/* SPDX-License-Identifier: Apache-2.0 */
/* sender.c - the thread of an export, which gives the batches of its plan to its driver */
#include "sender.h"

#include "plan.h"
#include "settings.h"

#include <pthread.h>

#include <vibemq/loop.h>

struct Sender {
	VmqSerial   *serial;
	SenderReport on_report; /* NULL: it is ending */
	void        *data;
	GPtrArray   *ending;
	atomic_bool  is_cancelled;

	pthread_mutex_t lock; /* for the following */
	pthread_cond_t  has_changed;
	Settings       *wanted; /* NULL: the thread is to end */
	GPtrArray      *added;
	Report          report; /* if it has `settled`, it is on its way to control */
	bool            has_news;
	bool            is_in_driver; /* the thread waits there, and does not change what follows */

	/* These belong to the thread. */
	Settings *settings;
	void     *state;
	Plan     *plan;
};

static int64_t
now_ms(void)
{
	return g_get_monotonic_time() / 1000;
}

static void
report_clear(Report *report)
{
	g_clear_pointer(&report->settled, g_ptr_array_unref);
	g_free(report->error);
}

static void
sender_clear(void *data)
{
	Sender *sender = data;

	report_clear(&sender->report);
	g_ptr_array_unref(sender->added);
	pthread_cond_destroy(&sender->has_changed);
	pthread_mutex_destroy(&sender->lock);
}

static void
sender_unref(void *sender)
{
	g_atomic_rc_box_release_full(sender, sender_clear);
}

static void
deliver_report(void *data)
{
	Sender *sender = data;

	pthread_mutex_lock(&sender->lock);

	Report report = sender->report;

	sender->report = (Report){0};
	pthread_mutex_unlock(&sender->lock);
	if (sender->on_report != NULL)
		sender->on_report(sender->data, &report);
	report_clear(&report);
	sender_unref(sender);
}

/* ---- the thread ---- */

/* Takes `error`, which may be NULL. A reload may have mended it, so it then does not count. */
static void
report_batch(Sender *sender, const Batch *batch, char *error)
{
	Report     *report = &sender->report;
	const Item *oldest = plan_get_oldest(sender->plan);

	pthread_mutex_lock(&sender->lock);
	if (report->settled == NULL) {
		report->settled = g_ptr_array_new_with_free_func(item_free);
		vmq_invoke(0, deliver_report, g_atomic_rc_box_acquire(sender), sender_unref);
	}
	for (unsigned i = 0; i < batch->n; i++)
		if (batch->items[i]->fate != FATE_OPEN)
			g_ptr_array_add(report->settled, batch->items[i]);
	if (sender->wanted == sender->settings) {
		report->target = plan_get_target(sender->plan);
		if (error != NULL) {
			g_free(report->error);
			report->error = g_steal_pointer(&error);
			report->n_failures++;
		}
	}
	if (oldest == NULL && sender->added->len > 0)
		oldest = sender->added->pdata[0];
	report->oldest_ns = oldest != NULL ? oldest->time_ns : 0;
	pthread_mutex_unlock(&sender->lock);
	g_free(error);
}

static void
close_driver(Sender *sender)
{
	if (sender->state != NULL)
		sender->settings->driver->close(g_steal_pointer(&sender->state));
}

static void
end_batch(Sender *sender, Batch *batch)
{
	char *error = NULL;

	for (unsigned i = 0; i < batch->n && batch->result == SEND_TAKEN; i++)
		if (batch->items[i]->fate == FATE_OPEN)
			batch->items[i]->fate = FATE_TAKEN;

	Outcome outcome = plan_end(sender->plan, batch, now_ms());

	if (outcome == OUTCOME_GIVES_UP) {
		attempt_refuse(&batch->attempt, batch->items[0]);
	} else if (outcome == OUTCOME_PAUSES) {
		attempt_censor(&batch->attempt, batch->items, batch->n);
		error = batch->n > 0 ? item_name(batch->items[0], batch->attempt.error)
		                     : g_strdup(batch->attempt.error);
	}
	report_batch(sender, batch, error);
	batch_free(batch);
	if (outcome == OUTCOME_PAUSES && plan_count_running(sender->plan) == 0)
		close_driver(sender);
}

static bool
begin_batch(Sender *sender)
{
	const Driver *driver = sender->settings->driver;
	Batch        *batch = plan_begin(sender->plan, now_ms());

	if (batch == NULL)
		return false;
	batch->attempt.is_cancelled = &sender->is_cancelled;
	attempt_extend(&batch->attempt);
	if (driver->start != NULL && batch->n > 0) {
		if (driver->start(&sender->state, batch))
			return true;
	} else {
		batch->result =
			driver->send(&sender->state, &batch->attempt, batch->items, batch->n);
	}
	end_batch(sender, batch);
	return true;
}

/* Returns when a batch has ended, when there are news, or at `due_ms`. */
static void
await(Sender *sender, int64_t due_ms)
{
	int64_t         begin_ms = now_ms(), end_ms = CLAMP(due_ms, begin_ms, begin_ms + 60000);
	struct timespec end = {(time_t) (end_ms / 1000), (long) (end_ms % 1000 * 1000000)};

	pthread_mutex_lock(&sender->lock);
	sender->is_in_driver = plan_count_running(sender->plan) > 0;
	if (sender->has_news)
		end_ms = begin_ms;
	else if (!sender->is_in_driver)
		pthread_cond_timedwait(&sender->has_changed, &sender->lock, &end);
	pthread_mutex_unlock(&sender->lock);
	if (!sender->is_in_driver)
		return;

	Batch *batch = sender->settings->driver->await(sender->state, (int) (end_ms - begin_ms));

	pthread_mutex_lock(&sender->lock);
	sender->is_in_driver = false;
	pthread_mutex_unlock(&sender->lock);
	if (batch != NULL)
		end_batch(sender, batch);
}

static void
move_items(GPtrArray *to, GPtrArray *from)
{
	g_ptr_array_extend(to, from, NULL, NULL);
	g_free(g_ptr_array_steal(from, NULL));
}

/* Plans `items` and those that were added. Returns whether its settings are still wanted. */
static bool
take_news(Sender *sender, GPtrArray *items)
{
	pthread_mutex_lock(&sender->lock);

	bool is_current = sender->wanted == sender->settings;

	move_items(items, sender->added);
	sender->has_news = false;
	pthread_mutex_unlock(&sender->lock);

	gsize             n;
	g_autofree Item **taken = (Item **) g_ptr_array_steal(items, &n);
	int64_t           wall_ms = g_get_real_time() / 1000, steady_ms = now_ms();

	for (gsize i = 0; i < n; i++)
		plan_add(sender->plan, taken[i], wall_ms - (int64_t) (taken[i]->time_ns / 1000000),
		         steady_ms);
	return is_current;
}

static bool
take_settings(Sender *sender)
{
	pthread_mutex_lock(&sender->lock);
	sender->settings = sender->wanted != NULL ? g_atomic_rc_box_acquire(sender->wanted) : NULL;
	sender->is_cancelled = false;
	pthread_mutex_unlock(&sender->lock);
	return sender->settings != NULL;
}

static void
run(void *data)
{
	Sender *sender = data;
	g_autoptr(GPtrArray) items = g_ptr_array_new_with_free_func(item_free);

	while (take_settings(sender)) {
		sender->plan = plan_new(sender->settings);
		while (take_news(sender, items))
			if (!begin_batch(sender))
				await(sender, plan_get_due_ms(sender->plan));
		for (; plan_count_running(sender->plan) > 0; take_news(sender, items))
			await(sender, INT64_MAX);
		close_driver(sender);
		plan_free(sender->plan, items);
		settings_unref(sender->settings);
	}
}

/* ---- control ---- */

static void
join(Sender *sender)
{
	g_ptr_array_remove(g_steal_pointer(&sender->ending), sender);
	vmq_serial_free(sender->serial);
}

static void
on_ended(void *data)
{
	Sender *sender = data;

	if (sender->ending != NULL)
		join(sender);
	sender_unref(sender);
}

Sender *
sender_new(Settings *settings, SenderReport on_report, void *data)
{
	Sender            *sender = g_atomic_rc_box_new0(Sender);
	pthread_condattr_t steady;

	pthread_condattr_init(&steady);
	pthread_condattr_setclock(&steady, CLOCK_MONOTONIC);
	pthread_cond_init(&sender->has_changed, &steady);
	pthread_condattr_destroy(&steady);
	pthread_mutex_init(&sender->lock, NULL);
	sender->on_report = on_report;
	sender->data = data;
	sender->wanted = g_atomic_rc_box_acquire(settings);
	sender->added = g_ptr_array_new_with_free_func(item_free);
	sender->serial = vmq_serial_new();
	vmq_serial_add(sender->serial, run, on_ended, sender);
	return sender;
}

static void
wake_and_unlock(Sender *sender)
{
	if (sender->is_in_driver && !sender->has_news)
		sender->settings->driver->wake(sender->state);
	sender->has_news = true;
	pthread_mutex_unlock(&sender->lock);
	pthread_cond_signal(&sender->has_changed);
}

void
sender_add(Sender *sender, GPtrArray *items)
{
	if (items->len == 0)
		return;
	pthread_mutex_lock(&sender->lock);
	if (sender->report.oldest_ns == 0)
		sender->report.oldest_ns = ((const Item *) items->pdata[0])->time_ns;
	move_items(sender->added, items);
	wake_and_unlock(sender);
}

void
sender_reload(Sender *sender, Settings *settings, bool interrupts)
{
	pthread_mutex_lock(&sender->lock);
	settings_unref(sender->wanted);
	sender->wanted = settings != NULL ? g_atomic_rc_box_acquire(settings) : NULL;
	if (interrupts)
		sender->is_cancelled = true;
	wake_and_unlock(sender);
}

void
sender_end(Sender *sender, GPtrArray *ending)
{
	sender->on_report = NULL;
	sender->ending = ending;
	g_ptr_array_add(ending, sender);
	sender_reload(sender, NULL, true);
}

void
senders_await(GPtrArray *ending)
{
	while (ending->len > 0)
		join(ending->pdata[0]);
}
