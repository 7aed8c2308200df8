/* SPDX-License-Identifier: Apache-2.0 */
/* engine.c - one export: takes its messages from the feed to the sender, and acknowledges them */
#include "engine.h"

#include "bad_values.h"
#include "feed.h"
#include "letter.h"
#include "outbox.h"
#include "rules/rule.h"
#include "senders.h"
#include "settings.h"
#include "tally.h"

#include <internal/health.h>
#include <internal/timeline.h>
#include <vibemq/plugin.h>
#include <vibemq/tap.h>

#define BATCHES_AHEAD    3
#define MAX_USUAL_WINDOW 60000
#define LOOK_AHEAD_BYTES (UINT64_C(64) * 1024 * 1024)
#define NO_ROOM_MS       1000
#define LOG_INTERVAL_MS  60000

/* The health check advises one thread for so long after an error that threads can cause. */
#define THREADS_WARNING_MS 600000

struct Engine {
	const Shared *shared;
	Settings     *settings;
	Feed         *feed;
	Senders      *senders; /* NULL: the feed has brought nothing since it has connected */
	Outbox       *outbox;  /* NULL: nothing has been republished since the feed has connected */
	bool          restarts; /* the feed is to connect again when nothing is in flight */
	GPtrArray    *read;     /* items for the sender */
	GQueue        refused;  /* items that wait for room among the dead letters */
	VmqTimer     *timer;    /* for these */
	uint16_t      window;   /* of the feed */
	unsigned      n_held;   /* items that are not acknowledged */
	uint64_t      held_bytes;
	bool is_halted; /* it was when the window grew, and the target has taken nothing since */
	TargetStatus target;
	int64_t      oldest_ms; /* of the sender's last report */
	int64_t      counts[N_COUNTS];
	int64_t      first_run_ms; /* when this node first ran the export; 0: it never has */
	Tally        tally;
	char        *last_error, *last_dead_letter;
	int64_t      error_ms, dead_letter_ms;
	int64_t      recovered_ms; /* 0: it has not recovered from its last failure */
	int64_t      threads_warning_end_ms;
	VmqLogLimit  failure_log, refusal_log;
	bool         has_warned; /* and has not said since that it works */
};

static void
count(Engine *engine, Count what)
{
	engine->counts[what]++;
	vmq_counter_add(engine->shared->counters[what], 1);
}

static void
note_failure(Engine *engine, const char *why)
{
	count(engine, COUNT_FAILURES);
	g_free(engine->last_error);
	engine->last_error = g_strdup(why);
	engine->error_ms = vmq_now_ms();
	engine->has_warned = true;
	engine->recovered_ms = 0;
	vmq_log_limited(&engine->failure_log, LOG_INTERVAL_MS, VMQ_LOG_WARN, "export",
	                "%s: its messages stay in the queue, and it keeps trying: %s",
	                engine->settings->name, why);
}

static size_t
weigh(const Item *item)
{
	return sizeof(*item) + item->topic.size + item->properties.size + item->payload.size;
}

static void
acknowledge(Engine *engine, Item *item)
{
	engine->n_held--;
	engine->held_bytes -= weigh(item);
	tally_add_item(&engine->tally, item);
	feed_acknowledge(engine->feed, item);
	item_free(item);
}

/* ---- dead letters ---- */

static gboolean
has_published(const void *engine, const void *item)
{
	return letter_is_of(((const Engine *) engine)->settings, item);
}

/* Two exports could refuse each other's dead letters for ever, so those are kept but not published. */
static void
announce(Engine *engine, Item *item)
{
	if (!g_ptr_array_find_with_equal_func(engine->shared->engines, item, has_published, NULL))
		letter_publish(engine->shared->host, engine->settings, item);
	g_free(engine->last_dead_letter);
	engine->last_dead_letter =
		item_name(item, item->censored != NULL ? item->censored : item->refusal);
	engine->dead_letter_ms = vmq_now_ms();
	vmq_log_limited(&engine->refusal_log, LOG_INTERVAL_MS, VMQ_LOG_WARN, "export",
	                "%s: %s a message, which now waits in \"vibemqctl dead-letters\": %s",
	                engine->settings->name,
	                item->fate == FATE_FAILED ? "the rule has failed for"
	                                          : "the target cannot take",
	                engine->last_dead_letter);
}

static void
keep_refused(void *data)
{
	Engine *engine = data;

	for (Item *item; (item = g_queue_peek_head(&engine->refused)) != NULL;) {
		if (!letter_keep(engine->settings, item)) {
			note_failure(engine, "this broker has no room for a dead letter");
			vmq_timer_set(engine->timer, NO_ROOM_MS);
			return;
		}
		announce(engine, item);
		count(engine, COUNT_DEAD_LETTERS);
		acknowledge(engine, g_queue_pop_head(&engine->refused));
	}
}

/* ---- the sender ---- */

static void
settle(Engine *engine, Item *item)
{
	item_restore(item);
	if (item->fate == FATE_TAKEN) {
		engine->is_halted = false;
		count(engine, COUNT_EXPORTED);
	}
	if (item->refusal == NULL) {
		bad_values_report(item, engine->settings->name);
		acknowledge(engine, item);
		return;
	}
	g_queue_push_tail(&engine->refused, item);
	if (engine->refused.length == 1)
		keep_refused(engine);
}

static void
note_recovery(Engine *engine)
{
	const char      *name = engine->settings->name;
	g_autofree char *queue = g_strconcat(VMQ_TAP_PREFIX, name, NULL);

	engine->has_warned = false;
	engine->recovered_ms = vmq_now_ms();
	vmq_info_limited(1000, "export", "%s: it works again", name);
	vmq_timeline_add(VMQ_EVENT_HEALTH, VMQ_LOG_INFO, queue, 1,
	                 "the export %s has recovered, and delivers again", name);
}

/* Returns whether this broker has no room for a dead letter or a republished message. */
static bool
lacks_room(const Engine *engine)
{
	return engine->refused.length > 0 ||
	       (engine->outbox != NULL && outbox_is_blocked(engine->outbox));
}

static void
set_target(Engine *engine, TargetStatus target)
{
	if (target == TARGET_WORKS && engine->has_warned && !lacks_room(engine)) {
		note_recovery(engine);
	} else if (target == TARGET_REFUSES && engine->target != TARGET_REFUSES) {
		count(engine, COUNT_HALTS);
		engine->has_warned = true;
		engine->recovered_ms = 0;
		vmq_warn_limited(
			1000, "export",
			"%s: the target has refused %u messages in a row (max_refusals), so "
			"the others stay in the queue until it takes one",
			engine->settings->name, engine->settings->max_refusals);
	}
	engine->target = target;
}

static void
drop_items(Engine *engine)
{
	if (engine->senders != NULL)
		senders_end(g_steal_pointer(&engine->senders), engine->shared->ending);
	g_clear_pointer(&engine->outbox, outbox_free);
	engine->restarts = false;
	g_ptr_array_set_size(engine->read, 0);
	g_queue_clear_full(&engine->refused, item_free);
	engine->held_bytes = engine->n_held = 0;
	engine->oldest_ms = INT64_MAX;
}

static uint16_t
get_usual_window(const Engine *engine)
{
	const Settings *settings = engine->settings;

	return (uint16_t) MIN(BATCHES_AHEAD * settings->batch_size * settings->n_threads,
	                      MAX_USUAL_WINDOW);
}

/* The queue then delivers the unacknowledged messages again, in their order. */
static void
restart(Engine *engine)
{
	drop_items(engine);
	engine->window = get_usual_window(engine);
	feed_resize(engine->feed, engine->window);
}

/*
 * Only a message that the target takes tells bad messages from a broken target. So when failing ones fill
 * the window, it grows to reach those behind them, until the queue is empty.
 */
static void
adapt_window(Engine *engine, bool is_blocked)
{
	uint64_t window = engine->window;

	if (engine->n_held == 0)
		window = get_usual_window(engine);
	else if (is_blocked && engine->n_held >= window && window == get_usual_window(engine))
		window = CLAMP(window * LOOK_AHEAD_BYTES / engine->held_bytes, window, UINT16_MAX);
	if (window == engine->window)
		return;
	engine->window = (uint16_t) window;
	engine->is_halted = engine->target == TARGET_REFUSES;
	drop_items(engine);
	feed_resize(engine->feed, engine->window);
}

static void
on_republished(void *data, Item *item)
{
	Engine *engine = data;

	settle(engine, item);
	set_target(engine, TARGET_WORKS);
}

static void
on_paused(void *engine, const char *why)
{
	g_autofree char *text =
		g_strconcat("this broker has no room for a new message: ", why, NULL);

	note_failure(engine, text);
}

static void
republish(Engine *engine, Item *item)
{
	static const OutboxEvents events = {.on_settled = on_republished, .on_paused = on_paused};

	if (engine->outbox == NULL)
		engine->outbox = outbox_new(engine->feed, &events, engine);
	outbox_add(engine->outbox, item);
}

static void
on_report(void *data, const Report *report)
{
	Engine           *engine = data;
	gsize             n;
	g_autofree Item **items = (Item **) g_ptr_array_steal(report->settled, &n);

	if (report->has_stopped)
		restart(engine);
	if (report->settings == NULL)
		return;
	for (gsize i = 0; i < n; i++)
		(items[i]->fate == FATE_OPEN ? republish : settle)(engine, items[i]);
	if (engine->outbox != NULL)
		outbox_send(engine->outbox);
	tally_add_work(&engine->tally, report, engine->settings);
	engine->oldest_ms = report->oldest_ms;
	if (report->settings != engine->settings) /* a reload may have mended it */
		return;
	if (report->error != NULL)
		note_failure(engine, report->error);
	if (report->suspects_threads)
		engine->threads_warning_end_ms = vmq_now_ms() + THREADS_WARNING_MS;
	if (report->target != TARGET_UNTRIED &&
	    !(report->target == TARGET_WORKS && engine->is_halted && engine->n_held > 0))
		set_target(engine, report->target);
	adapt_window(engine, report->is_blocked);
}

/* ---- the feed ---- */

static void
on_item(void *data, Item *item)
{
	Engine *engine = data;

	engine->n_held++;
	engine->held_bytes += weigh(item);
	if (item->fate == FATE_OPEN)
		g_ptr_array_add(engine->read, item);
	else
		settle(engine, item);
}

static void
on_puback(void *data, const MqttAck *ack)
{
	outbox_take_puback(((Engine *) data)->outbox, ack);
}

static void
restart_when_idle(Engine *engine)
{
	if (engine->senders == NULL &&
	    (engine->outbox == NULL || !outbox_awaits_pubacks(engine->outbox)))
		restart(engine);
}

static void
on_read(void *data)
{
	Engine *engine = data;

	if (engine->restarts) {
		restart_when_idle(engine);
		return;
	}
	if (engine->outbox != NULL)
		outbox_send(engine->outbox);
	if (engine->read->len == 0 && feed_get_queueing(engine->feed) != QUEUEING_HERE)
		return;
	if (engine->first_run_ms == 0)
		engine->first_run_ms = vmq_now_ms();
	if (engine->senders == NULL)
		engine->senders =
			senders_new(engine->settings, engine->is_halted, on_report, engine);
	senders_add(engine->senders, engine->read);
}

static void
on_lost(void *data, const char *why)
{
	Engine *engine = data;

	drop_items(engine);
	engine->target = why != NULL ? TARGET_FAILS : TARGET_UNTRIED;
	engine->is_halted = false;
	if (why != NULL) {
		g_autofree char *text =
			g_strconcat("this broker cannot serve the queue: ", why, NULL);

		note_failure(engine, text);
	}
}

static void
open_feed(Engine *engine)
{
	static const FeedEvents events = {
		.on_item = on_item, .on_puback = on_puback, .on_read = on_read, .on_lost = on_lost};

	engine->window = get_usual_window(engine);
	engine->feed = feed_new(engine->settings->name, engine->window, &events, engine);
}

Engine *
engine_new(const Shared *shared, Settings *settings)
{
	Engine *engine = g_new0(Engine, 1);

	engine->shared = shared;
	engine->oldest_ms = INT64_MAX;
	engine->read = g_ptr_array_new_with_free_func(item_free);
	engine->settings = g_atomic_rc_box_acquire(settings);
	engine->timer = vmq_timer_new(keep_refused, engine);
	open_feed(engine);
	return engine;
}

/* The outputs of the old rule that have not been published are dropped, and made anew. */
static void
restart_republishing(Engine *engine)
{
	if (engine->senders != NULL)
		senders_end(g_steal_pointer(&engine->senders), engine->shared->ending);
	if (engine->outbox != NULL)
		outbox_close(engine->outbox);
	engine->restarts = true;
	restart_when_idle(engine);
}

static Interruption
choose_interruption(const Engine *engine, bool is_elsewhere)
{
	if (is_elsewhere || (engine->is_halted && engine->target != TARGET_WORKS))
		return INTERRUPT_ALL;
	return engine->target == TARGET_WORKS ? INTERRUPT_NONE : INTERRUPT_UNLESS_WORKING;
}

/* A key may get another thread only when its old one has nothing in flight. */
static void
restart_senders(Engine *engine, Interruption interruption)
{
	engine->restarts = true;
	if (engine->senders != NULL)
		senders_stop(engine->senders, interruption);
	restart_when_idle(engine);
}

/* A batch for a target that works is left alone, so that a reload repeats no message. */
void
engine_reload(Engine *engine, Settings *settings)
{
	bool has_other_window = settings->batch_size != engine->settings->batch_size;
	bool is_elsewhere = !g_str_equal(settings->target, engine->settings->target);
	bool has_other_query = g_strcmp0(settings->select, engine->settings->select) != 0;
	bool has_republished = engine->settings->driver->republishes;
	bool moves_keys = !senders_divide_alike(settings, engine->settings);

	Interruption interruption = choose_interruption(engine, is_elsewhere);

	settings_unref(engine->settings);
	engine->settings = g_atomic_rc_box_acquire(settings);
	engine->failure_log = (VmqLogLimit){0};
	engine->threads_warning_end_ms = 0;
	engine->is_halted = false;
	if (has_other_query)
		tally_forget_query(&engine->tally);
	if (has_republished && (has_other_window || is_elsewhere || has_other_query)) {
		restart_republishing(engine);
	} else if (moves_keys || engine->restarts) {
		restart_senders(engine, interruption);
	} else if (has_other_window) {
		feed_free(engine->feed);
		on_lost(engine, NULL);
		open_feed(engine);
	} else if (engine->senders != NULL) {
		senders_reload(engine->senders, settings, interruption);
	}
}

void
engine_free(void *data)
{
	Engine *engine = data;

	feed_free(engine->feed);
	on_lost(engine, NULL);
	vmq_timer_free(engine->timer);
	tally_forget_query(&engine->tally);
	settings_unref(engine->settings);
	g_free(engine->last_error);
	g_free(engine->last_dead_letter);
	g_ptr_array_unref(engine->read);
	g_free(engine);
}

void
engine_choose_again(Engine *engine)
{
	feed_check(engine->feed);
}

/* ---- for operators ---- */

const char *
engine_get_name(const void *engine)
{
	return ((const Engine *) engine)->settings->name;
}

const Settings *
engine_get_settings(const Engine *engine)
{
	return engine->settings;
}

int64_t
engine_get_first_run_ms(const Engine *engine)
{
	return engine->first_run_ms;
}

Queueing
engine_get_queueing(const void *engine)
{
	return feed_get_queueing(((const Engine *) engine)->feed);
}

static TargetStatus
get_target(const Engine *engine)
{
	return lacks_room(engine) ? TARGET_FAILS : engine->target;
}

/* The verdict may be shown without a login, so it does not quote the target. */
void
engine_check_health(const Engine *engine, VmqHealth *health)
{
	const char *name = engine->settings->name;

	if (engine->settings->query_error != NULL) {
		g_autofree char *remedy = g_strdup_printf(
			"the log names the mistake; repair the query, reload, and run "
			"`vibemqctl dead-letters resend '%s%s'`",
			VMQ_TAP_PREFIX, name);

		vmq_health_report(
			health, VMQ_DEGRADED, "export", remedy,
			"the query of the export %s is wrong, so its messages become dead letters",
			name);
	}
	if (engine_get_queueing(engine) == QUEUEING_ELSEWHERE)
		return;
	if (engine->settings->n_threads > 1 && vmq_now_ms() < engine->threads_warning_end_ms) {
		g_autofree char *text = g_strdup_printf(
			"the export %s has lately met a deadlock or violated a foreign key; if "
			"rows of "
			"different clients depend on each other, use one thread (\"threads: 1\")",
			name);

		vmq_health_warn(health, VMQ_WARNING_EXPORT_THREADS, text);
	}
	if (get_target(engine) == TARGET_FAILS)
		vmq_health_report(health, VMQ_DEGRADED, "export",
		                  "\"vibemqctl exports\" shows the error",
		                  "the export %s fails, so its messages wait", name);
	else if (engine->target == TARGET_REFUSES)
		vmq_health_report(health, VMQ_DEGRADED, "export",
		                  "\"vibemqctl exports\" shows why; fix the target, or raise "
		                  "max_refusals if the messages are to blame",
		                  "the target of the export %s refuses all messages, so they wait",
		                  name);
}

void
engine_describe(const Engine *engine, VmqAnswer *answer)
{
	static const char *const states[] = {[TARGET_UNTRIED] = "starting",
	                                     [TARGET_WORKS] = "running",
	                                     [TARGET_FAILS] = "retrying",
	                                     [TARGET_REFUSES] = "retrying"};
	bool                     is_elsewhere = engine_get_queueing(engine) == QUEUEING_ELSEWHERE;

	vmq_answer_text(answer, "export", engine->settings->name);
	vmq_answer_text(answer, "kind", engine->settings->driver->name);
	vmq_answer_text(answer, "state", is_elsewhere ? "standby" : states[get_target(engine)]);
}

void
engine_describe_work(const Engine *engine, VmqAnswer *answer)
{
	int64_t oldest_ms = MIN(engine->oldest_ms, vmq_now_ms());

	if (engine->outbox != NULL)
		oldest_ms = MIN(oldest_ms, outbox_get_oldest_ms(engine->outbox));
	if (engine_get_queueing(engine) == QUEUEING_HERE)
		vmq_answer_number(answer, "lag_s", (vmq_now_ms() - oldest_ms) / 1000);
	vmq_answer_number(answer, "exported", engine->counts[COUNT_EXPORTED]);
	vmq_answer_number(answer, "dead_letters", engine->counts[COUNT_DEAD_LETTERS]);
	vmq_answer_number(answer, "dead_letters_waiting",
	                  (int64_t) letters_count(engine->settings));
	vmq_answer_number(answer, "failures", engine->counts[COUNT_FAILURES]);
	if (rule_is_needed(engine->settings))
		tally_describe(&engine->tally, answer);
	if (engine->last_dead_letter != NULL) {
		vmq_answer_number(answer, "dead_letter_ago_s",
		                  (vmq_now_ms() - engine->dead_letter_ms) / 1000);
		vmq_answer_text(answer, "last_dead_letter", engine->last_dead_letter);
	}
	if (engine->recovered_ms != 0)
		vmq_answer_number(answer, "recovered_ago_s",
		                  (vmq_now_ms() - engine->recovered_ms) / 1000);
	if (engine->last_error != NULL) {
		vmq_answer_number(answer, "error_ago_s", (vmq_now_ms() - engine->error_ms) / 1000);
		vmq_answer_text(answer, "last_error", engine->last_error);
	}
	if (engine->settings->select != NULL)
		tally_describe_suspicion(&engine->tally, answer);
}
