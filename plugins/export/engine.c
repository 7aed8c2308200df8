/* SPDX-License-Identifier: Apache-2.0 */
/* engine.c - one export: makes batches of its messages, retries them, and acknowledges them */
#include "engine.h"

#include "base/quote.h"
#include "feed.h"
#include "sender.h"
#include "settings.h"
#include "unfit.h"

#include <internal/dead_letters.h>
#include <vibemq/plugin.h>

#define GATHER_MS        20
#define MAX_BATCH_BYTES  ((size_t) 4 * 1024 * 1024)
#define MIN_BATCH_BYTES  ((size_t) 16 * 1024)
#define BATCHES_AHEAD    3
#define FIRST_PAUSE_MS   100u
#define LONGEST_PAUSE_MS 10000u
#define LOG_INTERVAL_MS  60000

typedef enum {
	PHASE_IDLE,
	PHASE_GATHERING, /* the timer ends the wait for a full batch */
	PHASE_SENDING,
	PHASE_PAUSING, /* the timer ends the pause after a failure */
} Phase;

/* What is known of the target. Unless it works, a batch is sent even if it is empty. */
typedef enum { TARGET_UNTRIED, TARGET_WORKS, TARGET_FAILS } TargetState;

struct Engine {
	const Shared *shared;
	Settings     *settings;
	Feed         *feed;
	Sender       *sender; /* NULL: nothing was sent since the feed has connected */
	GQueue        waiting;
	Phase         phase;
	TargetState   target;
	VmqTimer     *timer;
	unsigned      pause_ms;
	uint64_t      sending_ns; /* the arrival of the first message of the batch; 0: none */
	int64_t       counts[N_COUNTS];
	size_t        sending_bytes, max_bytes; /* of a batch; a timeout halves them */
	char         *last_error, *last_dead_letter;
	int64_t       error_ms, dead_letter_ms;
	VmqLogLimit   failure_log, refusal_log;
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
	engine->target = TARGET_FAILS;
	vmq_log_limited(&engine->failure_log, LOG_INTERVAL_MS, VMQ_LOG_WARN, "export",
	                "%s: its messages stay in the queue, and it keeps trying: %s",
	                engine->settings->name, why);
}

static char *
name_message(const char *why, const char *role, const Item *item)
{
	g_autoptr(GString) topic = g_string_new(NULL);

	quote_value(topic, (const char *) item->topic.data, item->topic.size);
	return g_strdup_printf("%s (%s: id=%s topic=%s)", why, role, item->id, topic->str);
}

/* ---- dead letters ---- */

static bool
is_dead_letter(const Item *item)
{
	VmqBytes     rest = item->properties;
	MqttProperty first;

	return item->client_id.size == 0 && mqtt_property_next(&rest, &first) &&
	       first.id == MQTT_PROP_USER && text_equals(first.name, "export");
}

static VmqReason
publish_dead_letter(const Engine *engine, Item *item)
{
	g_autoptr(GString) event = g_string_new("{\"export\":");
	VmqDraft draft = {.topic = vmq_bytes(engine->settings->dead_letter_topic),
	                  .expiry_s = VMQ_NO_EXPIRY,
	                  .qos = 1};
	Buf      properties = {0};

	text_append_quoted(event, vmq_bytes(engine->settings->name));
	g_string_append(event, ",\"reason\":");
	text_append_quoted(event, vmq_bytes(item->refusal));
	g_string_append(event, ",\"message\":");
	item_append_event(item, engine->settings, event);
	g_string_append_c(event, '}');
	mqtt_property_append_user(&properties, vmq_bytes("export"),
	                          vmq_bytes(engine->settings->name));
	draft.payload = text_of(event);
	draft.properties = buf_bytes(&properties);

	VmqReason reason = event->len < MQTT_MAX_REMAINING / 2
	                           ? vmq_publish(engine->shared->host, &draft)
	                           : VMQ_REASON_NO_MATCHING_SUBSCRIBERS;

	buf_free(&properties);
	return reason;
}

/*
 * False: the message has to stay. Two exports could refuse each other's dead letters for ever, so those
 * get none.
 */
static bool
give_up(Engine *engine, Item *item)
{
	g_autofree char *owner = g_strconcat(VMQ_TAP_PREFIX, engine->settings->name, NULL);
	VmqDeadLetter    letter = {
		   .owner = owner,
		   .topic = vmq_bytes(owner),
		   .properties = {item->bytes, (size_t) (item->payload.data - item->bytes)},
		   .payload = item->payload,
		   .qos = 1,
		   .reason = item->refusal,
		   .censored = item->censored,
		   .expiry_s = VMQ_DEAD_LETTER_EXPIRY_S};

	if (!vmq_dead_letters_keep(&letter))
		return false;
	if (!is_dead_letter(item))
		publish_dead_letter(engine, item);
	g_free(engine->last_dead_letter);
	engine->last_dead_letter = name_message(
		item->censored != NULL ? item->censored : item->refusal, "message", item);
	engine->dead_letter_ms = vmq_now_ms();
	vmq_log_limited(&engine->refusal_log, LOG_INTERVAL_MS, VMQ_LOG_WARN, "export",
	                "%s: the target cannot take a message, which is kept as a dead letter: %s",
	                engine->settings->name, engine->last_dead_letter);
	return true;
}

/* ---- batches ---- */

static void go_on(void *data);

/* Returns whether all have left the queue. The others wait again, in front. */
static bool
settle(Engine *engine, GPtrArray *batch)
{
	gsize             n, n_left = 0;
	g_autofree Item **items = (Item **) g_ptr_array_steal(batch, &n);

	for (gsize i = 0; i < n; i++) {
		Item *item = items[i];

		if (item->fate == FATE_OPEN ||
		    (item->fate == FATE_REFUSED && !give_up(engine, item))) {
			items[n_left++] = item;
			continue;
		}
		count(engine, item->fate == FATE_TAKEN ? COUNT_EXPORTED : COUNT_DEAD_LETTERS);
		if (item->fate == FATE_TAKEN)
			unfit_report(item, engine->settings->name);
		feed_acknowledge(engine->feed, item);
		item_free(item);
	}
	for (gsize i = n_left; i-- > 0;)
		g_queue_push_head(&engine->waiting, items[i]);
	if (n_left < n)
		engine->pause_ms = 0;
	return n_left == 0;
}

static void
pause_after(Engine *engine, const char *why, unsigned least_ms)
{
	engine->pause_ms = CLAMP(2 * engine->pause_ms, FIRST_PAUSE_MS, LONGEST_PAUSE_MS);

	unsigned         pause_ms = engine->pause_ms - g_random_int() % (engine->pause_ms / 2);
	const Item      *first = g_queue_peek_head(&engine->waiting);
	g_autofree char *named =
		first != NULL ? name_message(why, "first in the queue", first) : NULL;

	note_failure(engine, named != NULL ? named : why);
	engine->phase = PHASE_PAUSING;
	vmq_timer_set(engine->timer, MAX(pause_ms, least_ms));
}

static void
on_sent(void *data, GPtrArray *items, const Attempt *failure)
{
	Engine *engine = data;
	bool    is_settled = settle(engine, items);

	g_assert(engine->phase == PHASE_SENDING);
	engine->phase = PHASE_IDLE;
	engine->sending_ns = 0;
	if (failure != NULL) {
		if (failure->has_timed_out && engine->sending_bytes > 0)
			engine->max_bytes =
				CLAMP(engine->sending_bytes / 2, MIN_BATCH_BYTES, MAX_BATCH_BYTES);
		if (failure->settings == engine->settings) /* else a reload may have mended it */
			pause_after(engine, failure->error, failure->retry_after_ms);
	} else if (!is_settled) {
		pause_after(engine, "this broker has no room for a dead letter", 0);
	} else {
		if (engine->target == TARGET_FAILS)
			vmq_info_limited(1000, "export", "%s: it works again",
			                 engine->settings->name);
		engine->target = TARGET_WORKS;
		engine->max_bytes = MIN(engine->max_bytes + engine->max_bytes / 8, MAX_BATCH_BYTES);
		engine->pause_ms = 0;
	}
	go_on(engine);
}

/* Suspects do not count, because only the messages behind them can show who is to blame. */
static void
send_batch(void *data)
{
	Engine    *engine = data;
	GPtrArray *batch = g_ptr_array_new_with_free_func(item_free);

	g_assert(engine->phase != PHASE_SENDING);
	engine->sending_bytes = 0;
	for (unsigned n = 0; engine->waiting.length > 0 &&
	                     engine->sending_bytes < engine->max_bytes &&
	                     n < engine->settings->batch_size;) {
		Item *item = g_queue_pop_head(&engine->waiting);

		if (batch->len == 0)
			engine->sending_ns = item->time_ns;
		if (item->suspicion.n_failures == 0) {
			engine->sending_bytes += item->topic.size + item->payload.size;
			n++;
		}
		g_ptr_array_add(batch, item);
	}
	if (engine->sender == NULL)
		engine->sender = sender_new(on_sent, engine);
	engine->phase = PHASE_SENDING;
	vmq_timer_stop(engine->timer);
	sender_send(engine->sender, engine->settings, batch);
}

static void
go_on(void *data)
{
	Engine *engine = data;

	if (engine->phase == PHASE_SENDING || engine->phase == PHASE_PAUSING ||
	    (engine->waiting.length == 0 && feed_get_queueing(engine->feed) != QUEUEING_HERE))
		return;
	if (engine->target != TARGET_WORKS ||
	    engine->waiting.length >= engine->settings->batch_size) {
		send_batch(engine);
	} else if (engine->waiting.length > 0 && engine->phase == PHASE_IDLE) {
		engine->phase = PHASE_GATHERING;
		vmq_timer_set(engine->timer, GATHER_MS);
	}
}

/* ---- the feed ---- */

static void
on_item(void *data, Item *item)
{
	g_queue_push_tail(&((Engine *) data)->waiting, item);
}

static void
on_lost(void *data, const char *why)
{
	Engine *engine = data;

	if (engine->sender != NULL)
		sender_end(g_steal_pointer(&engine->sender), engine->shared->ending);
	g_queue_clear_full(&engine->waiting, item_free);
	vmq_timer_stop(engine->timer);
	engine->phase = PHASE_IDLE;
	engine->target = TARGET_UNTRIED;
	engine->sending_ns = 0;
	if (why != NULL) {
		g_autofree char *text =
			g_strconcat("this broker cannot serve the queue: ", why, NULL);

		note_failure(engine, text);
	}
}

static void
open_feed(Engine *engine)
{
	static const FeedEvents events = {.on_item = on_item, .on_read = go_on, .on_lost = on_lost};

	engine->feed = feed_new(engine->settings->name,
	                        (uint16_t) (BATCHES_AHEAD * engine->settings->batch_size), &events,
	                        engine);
}

Engine *
engine_new(const Shared *shared, Settings *settings)
{
	Engine *engine = g_new0(Engine, 1);

	engine->shared = shared;
	engine->max_bytes = MAX_BATCH_BYTES;
	engine->settings = g_atomic_rc_box_acquire(settings);
	engine->timer = vmq_timer_new(send_batch, engine);
	open_feed(engine);
	return engine;
}

/* A batch for a target that works is left alone, so that a reload repeats no message. */
void
engine_reload(Engine *engine, Settings *settings)
{
	bool has_other_window = settings->batch_size != engine->settings->batch_size;
	bool is_elsewhere = !g_str_equal(settings->target, engine->settings->target);

	settings_unref(engine->settings);
	engine->settings = g_atomic_rc_box_acquire(settings);
	engine->pause_ms = 0;
	engine->failure_log = (VmqLogLimit){0};
	if (has_other_window) {
		feed_free(engine->feed);
		on_lost(engine, NULL);
		open_feed(engine);
	} else if (engine->phase != PHASE_SENDING && engine->sender != NULL) {
		send_batch(engine);
	} else if (engine->sender != NULL && (is_elsewhere || engine->target != TARGET_WORKS)) {
		sender_interrupt(engine->sender);
	}
}

void
engine_free(void *data)
{
	Engine *engine = data;

	feed_free(engine->feed);
	on_lost(engine, NULL);
	vmq_timer_free(engine->timer);
	settings_unref(engine->settings);
	g_free(engine->last_error);
	g_free(engine->last_dead_letter);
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

Queueing
engine_get_queueing(const void *engine)
{
	return feed_get_queueing(((const Engine *) engine)->feed);
}

const char *
engine_get_trouble(const Engine *engine)
{
	return engine->target == TARGET_FAILS && engine_get_queueing(engine) != QUEUEING_ELSEWHERE
	               ? engine->last_error
	               : NULL;
}

void
engine_describe(const Engine *engine, VmqAnswer *answer)
{
	static const char *const states[] = {[TARGET_UNTRIED] = "starting",
	                                     [TARGET_WORKS] = "running",
	                                     [TARGET_FAILS] = "retrying"};
	bool                     is_elsewhere = engine_get_queueing(engine) == QUEUEING_ELSEWHERE;

	vmq_answer_text(answer, "export", engine->settings->name);
	vmq_answer_text(answer, "kind", engine->settings->driver->name);
	vmq_answer_text(answer, "state", is_elsewhere ? "standby" : states[engine->target]);
}

void
engine_describe_work(const Engine *engine, VmqAnswer *answer)
{
	uint64_t oldest_ns = engine->sending_ns;

	if (oldest_ns == 0 && engine->waiting.head != NULL)
		oldest_ns = ((const Item *) engine->waiting.head->data)->time_ns;

	int64_t lag_us = oldest_ns != 0 ? g_get_real_time() - (int64_t) (oldest_ns / 1000) : 0;

	if (engine_get_queueing(engine) == QUEUEING_HERE)
		vmq_answer_number(answer, "lag_s", MAX(lag_us, 0) / G_USEC_PER_SEC);
	vmq_answer_number(answer, "exported", engine->counts[COUNT_EXPORTED]);
	vmq_answer_number(answer, "dead_letters", engine->counts[COUNT_DEAD_LETTERS]);
	vmq_answer_number(answer, "failures", engine->counts[COUNT_FAILURES]);
	if (engine->last_dead_letter != NULL) {
		vmq_answer_number(answer, "dead_letter_ago_s",
		                  (vmq_now_ms() - engine->dead_letter_ms) / 1000);
		vmq_answer_text(answer, "last_dead_letter", engine->last_dead_letter);
	}
	if (engine->last_error == NULL)
		return;
	vmq_answer_number(answer, "error_ago_s", (vmq_now_ms() - engine->error_ms) / 1000);
	vmq_answer_text(answer, "last_error", engine->last_error);
}
