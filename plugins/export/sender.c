/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sender.c - a thread of an export, which gives the batches of its plan to its driver
 *
 * Control sends orders to the thread, and gets reports. The job of an order goes on sending until the
 * next order comes. If the export has a rule, new items wait for it, and it runs between batches.
 */
#include "sender.h"

#include "plan.h"
#include "rules/rule.h"
#include "settings.h"

#include <poll.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <internal/threads.h>
#include <vibemq/loop.h>

#define LONGEST_SLEEP_MS 60000
#define RULE_SLICE_US    20000
#define RECOMPILE_MS     1000

struct Sender {
	VmqSerial   *serial;
	SenderReport on_report; /* NULL: it is ending */
	void        *data;
	GPtrArray   *ending;
	atomic_uint  n_orders; /* that have not been carried out */
	atomic_bool  is_cancelled, closes_idle;
	int bell; /* rings for each order; -1: no descriptor was left, so the thread polls */

	/* Only the thread uses these. */
	Settings *settings;
	void     *state;
	unsigned  index;       /* among the threads of the export */
	Plan     *plan;        /* NULL: it has no settings */
	Rule     *rule;        /* NULL: none has been needed with these settings */
	GQueue    unruled;     /* items that wait for the rule */
	int64_t   rule_due_ms; /* until then, sending has priority over the rule */
	bool      lacks_connection, suspects_threads;
};

/* It brings either items or settings. */
typedef struct {
	Sender      *sender;
	Item       **items;
	gsize        n;
	Settings    *settings;
	TargetState *target_state; /* comes with the settings */
} Order;

typedef struct {
	Sender *sender; /* a reference */
	Report  report;
} Mail;

static int64_t
now_ms(void)
{
	return g_get_monotonic_time() / 1000;
}

static void
mail_free(void *data)
{
	Mail *mail = data;

	g_ptr_array_unref(mail->report.settled);
	g_free(mail->report.error);
	g_clear_pointer(&mail->report.settings, settings_unref);
	g_atomic_rc_box_release(mail->sender);
	g_free(mail);
}

static void
mail_open(void *data)
{
	Mail *mail = data;

	if (mail->sender->on_report != NULL)
		mail->sender->on_report(mail->sender->data, &mail->report);
	mail_free(mail);
}

/* ---- the thread ---- */

static const Item *
get_oldest(Sender *sender)
{
	const Item *oldest = plan_get_oldest(sender->plan);

	return oldest != NULL ? oldest : g_queue_peek_head(&sender->unruled);
}

/* Takes `settled` and `error`. */
static void
post_report(Sender *sender, GPtrArray *settled, RuleWork work, char *error)
{
	const Item *oldest = get_oldest(sender);
	Mail       *mail = g_new(Mail, 1);

	mail->sender = g_atomic_rc_box_acquire(sender);
	mail->report =
		(Report){.settled = settled,
	                 .work = work,
	                 .settings = g_atomic_rc_box_acquire(sender->settings),
	                 .error = error,
	                 .target = plan_get_target(sender->plan),
	                 .is_blocked = error != NULL && plan_is_blocked(sender->plan, now_ms()),
	                 .lacks_connection = sender->lacks_connection,
	                 .suspects_threads = sender->suspects_threads,
	                 .oldest_ms = oldest != NULL ? oldest->arrived_ms : INT64_MAX};
	sender->suspects_threads = false;
	vmq_invoke(0, mail_open, mail, mail_free);
}

/* Takes `error`, and those of the items that are no longer open. */
static void
report(Sender *sender, Item **items, unsigned n, char *error)
{
	GPtrArray *settled = g_ptr_array_new_full(n, item_free);

	for (unsigned i = 0; i < n; i++)
		if (items[i]->fate != FATE_OPEN)
			g_ptr_array_add(settled, items[i]);
	post_report(sender, settled, (RuleWork){0}, error);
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

	sender->lacks_connection = batch->attempt.lacks_connection;
	sender->suspects_threads = batch->attempt.suspects_threads;
	if (outcome == OUTCOME_GIVES_UP) {
		attempt_refuse(&batch->attempt, batch->items[0]);
	} else if (outcome == OUTCOME_PAUSES) {
		attempt_censor(&batch->attempt, batch->items, batch->n);
		error = batch->n > 0 ? item_name(batch->items[0], batch->attempt.error)
		                     : g_strdup(batch->attempt.error);
	}
	report(sender, batch->items, batch->n, error);
	batch_free(batch);
	if (outcome == OUTCOME_PAUSES && plan_count_running(sender->plan) == 0)
		close_driver(sender);
}

static void
follow_clock(Batch *batch)
{
	uint64_t clock = vmq_tap_read_clock();

	for (unsigned i = 0; i < batch->n; i++) {
		Item *item = batch->items[i];

		item->time_ns = vmq_tap_correct_ns(item->label_ns, item->label_clock, clock);
	}
}

static bool
begin_batch(Sender *sender)
{
	const Driver *driver = sender->settings->driver;
	TargetStatus  reported = plan_get_target(sender->plan);
	Batch        *batch = plan_begin(sender->plan, now_ms());

	if (plan_get_target(sender->plan) != reported) /* by a success in another thread */
		report(sender, NULL, 0, NULL);
	if (batch == NULL)
		return false;
	follow_clock(batch);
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

/* Returns when a batch has ended, when an order comes, or at `due_ms`. */
static void
await(Sender *sender, int64_t due_ms)
{
	int64_t   left_ms = due_ms - now_ms();
	int       most_ms = sender->bell >= 0 ? LONGEST_SLEEP_MS : ATTEMPT_POLL_MS;
	Batch    *batch = NULL;
	eventfd_t unused;

	most_ms = (int) CLAMP(left_ms, 0, most_ms);
	if (plan_count_running(sender->plan) > 0)
		batch = sender->settings->driver->await(sender->state, sender->bell, most_ms);
	else
		poll(&(struct pollfd){sender->bell, POLLIN}, 1, most_ms);
	if (batch != NULL)
		end_batch(sender, batch);
	else
		eventfd_read(sender->bell, &unused);
}

static void
add_items(Sender *sender, Item **items, gsize n)
{
	int64_t steady_ms = now_ms();
	bool    was_empty = get_oldest(sender) == NULL;

	for (gsize i = 0; i < n; i++) {
		int64_t age_ms = vmq_tap_get_age_ms(items[i]->label_ns, items[i]->label_clock);

		items[i]->arrived_ms = steady_ms - age_ms;
		if (rule_is_needed(sender->settings))
			g_queue_push_tail(&sender->unruled, items[i]);
		else
			plan_add(sender->plan, items[i], age_ms, steady_ms);
	}
	if (was_empty)
		report(sender, NULL, 0, NULL);
}

/* The query has compiled before, so now it can fail only while other queries fill SQLite's heap. */
static bool
compile_rule(Sender *sender)
{
	char *why = NULL;

	sender->rule = rule_new(sender->settings, sender->settings->select, &why);
	if (sender->rule == NULL) {
		report(sender, NULL, 0, why);
		await(sender, now_ms() + RECOMPILE_MS);
	}
	return sender->rule != NULL;
}

static bool
has_work_for_rule(const Sender *sender, int64_t steady_ms)
{
	return sender->unruled.length > 0 && plan_wants_more(sender->plan, steady_ms);
}

/*
 * Gives waiting items to the rule for a slice of time, and its outputs to the plan. Sending then
 * gets as much time, so that slow queries do not hold up the outputs that are ready.
 */
static void
run_rule(Sender *sender)
{
	if (!has_work_for_rule(sender, now_ms()) || now_ms() < sender->rule_due_ms ||
	    (sender->rule == NULL && !compile_rule(sender)))
		return;

	GPtrArray *settled = g_ptr_array_new_with_free_func(item_free);
	uint64_t   clock = vmq_tap_read_clock();
	int64_t    begun_us = g_get_monotonic_time();
	RuleWork   work = {0};

	while (has_work_for_rule(sender, begun_us / 1000) && work.time_us < RULE_SLICE_US) {
		Item *item = g_queue_peek_head(&sender->unruled);

		item->time_ns = vmq_tap_correct_ns(item->label_ns, item->label_clock, clock);
		if (!rule_apply(sender->rule, item, &sender->is_cancelled))
			break;
		g_queue_pop_head(&sender->unruled);
		work.time_us = g_get_monotonic_time() - begun_us;
		work.has_selected |= item->fate == FATE_OPEN;
		work.n_skipped_first += !work.has_selected && item->fate == FATE_SKIPPED;

		int64_t steady_ms = (begun_us + work.time_us) / 1000;

		if (item->fate != FATE_OPEN || sender->settings->driver->republishes)
			g_ptr_array_add(settled, item);
		else
			plan_add(sender->plan, item, steady_ms - item->arrived_ms, steady_ms);
	}
	sender->rule_due_ms = (begun_us + 2 * work.time_us) / 1000;
	post_report(sender, settled, work, NULL);
}

static void
change_settings(Sender *sender, Settings *settings, TargetState *target_state)
{
	g_autoptr(GPtrArray) rest =
		g_ptr_array_new_with_free_func(settings == NULL ? item_free : NULL);

	if (sender->plan != NULL) {
		while (plan_count_running(sender->plan) > 0)
			await(sender, INT64_MAX);
		close_driver(sender);
		plan_free(g_steal_pointer(&sender->plan), rest);
		for (guint i = 0; i < rest->len; i++)
			item_restore(rest->pdata[i]);
		while (sender->unruled.length > 0)
			g_ptr_array_add(rest, g_queue_pop_head(&sender->unruled));
		g_clear_pointer(&sender->rule, rule_free);
		settings_unref(sender->settings);
	}
	sender->is_cancelled = false;
	sender->settings = settings;
	if (settings == NULL)
		return;
	sender->plan = plan_new(settings, target_state, sender->index);
	add_items(sender, (Item **) rest->pdata, rest->len);
}

static void
carry_out(void *data)
{
	Order  *order = data;
	Sender *sender = order->sender;

	if (order->n > 0)
		add_items(sender, order->items, order->n);
	else
		change_settings(sender, order->settings, order->target_state);
	g_clear_pointer(&order->target_state, target_state_unref);
	g_free(order->items);
	g_free(order);
	sender->n_orders--;
	while (sender->n_orders == 0) {
		run_rule(sender);
		if (sender->n_orders != 0 || begin_batch(sender))
			continue;
		if (plan_count_running(sender->plan) == 0)
			sender->rule_due_ms = 0;
		if (sender->closes_idle && plan_count_running(sender->plan) == 0)
			close_driver(sender);
		await(sender,
		      MIN(plan_get_due_ms(sender->plan),
		          has_work_for_rule(sender, now_ms()) ? sender->rule_due_ms : INT64_MAX));
	}
}

static void
finish(void *sender)
{
	change_settings(sender, NULL, NULL);
}

static void
stop(void *sender)
{
	Mail *mail = g_new(Mail, 1);

	finish(sender);
	mail->sender = g_atomic_rc_box_acquire(sender);
	mail->report =
		(Report){.settled = g_ptr_array_new(), .oldest_ms = INT64_MAX, .has_stopped = true};
	vmq_invoke(0, mail_open, mail, mail_free);
}

/* ---- control ---- */

/* It is counted first, so that no batch begins between an interruption and its order. */
static void
announce_order(Sender *sender, bool interrupts)
{
	sender->n_orders++;
	if (interrupts)
		sender->is_cancelled = true;
	eventfd_write(sender->bell, 1);
}

void
sender_add(Sender *sender, GPtrArray *items)
{
	Order order = {sender};

	if (items->len == 0)
		return;
	order.items = (Item **) g_ptr_array_steal(items, &order.n);
	announce_order(sender, false);
	vmq_serial_add(sender->serial, carry_out, NULL, g_memdup2(&order, sizeof(order)));
}

void
sender_set_closes_idle(Sender *sender, bool closes_idle)
{
	if (atomic_exchange(&sender->closes_idle, closes_idle) != closes_idle)
		eventfd_write(sender->bell, 1);
}

void
sender_reload(Sender *sender, Settings *settings, TargetState *target_state, bool interrupts)
{
	Order order = {sender, .settings = g_atomic_rc_box_acquire(settings),
	               .target_state = g_atomic_rc_box_acquire(target_state)};

	announce_order(sender, interrupts);
	vmq_serial_add(sender->serial, carry_out, NULL, g_memdup2(&order, sizeof(order)));
}

void
sender_stop(Sender *sender, bool interrupts)
{
	announce_order(sender, interrupts);
	vmq_serial_add(sender->serial, stop, NULL, sender);
}

Sender *
sender_new(unsigned index, SenderReport on_report, void *data)
{
	Sender *sender = g_atomic_rc_box_new0(Sender);

	sender->on_report = on_report;
	sender->data = data;
	sender->index = index;
	sender->bell = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
	sender->serial = vmq_serial_new_named("export");
	return sender;
}

static void
join(Sender *sender)
{
	g_ptr_array_remove(g_steal_pointer(&sender->ending), sender);
	vmq_serial_free(sender->serial);
	if (sender->bell >= 0)
		close(sender->bell);
}

static void
on_finished(void *data)
{
	Sender *sender = data;

	if (sender->ending != NULL)
		join(sender);
	g_atomic_rc_box_release(sender);
}

void
sender_end(Sender *sender, GPtrArray *ending)
{
	sender->on_report = NULL;
	sender->ending = ending;
	g_ptr_array_add(ending, sender);
	announce_order(sender, true);
	vmq_serial_add(sender->serial, finish, on_finished, sender);
}

void
senders_await(GPtrArray *ending)
{
	while (ending->len > 0)
		join(ending->pdata[0]);
}
