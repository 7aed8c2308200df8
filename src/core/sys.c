/* SPDX-License-Identifier: Apache-2.0 */
/* sys.c - statistics of the broker, published below $SYS/broker/ */
#include "core/sys.h"

#include "core/common/core.h"
#include "core/memory/memory.h"
#include "core/publish.h"
#include "core/storage/retained.h"

#include <math.h>

#include <vibemq/loop.h>

/* The value of a counter, or the result of a function. */
typedef struct {
	const char *topic;   /* below $SYS/broker/ */
	size_t      counter; /* offset in CoreCounters, if there is no function */
	int64_t (*measure)(void);
} Value;

#define COUNTER(topic_, field_)                                \
	{                                                      \
		(topic_), offsetof(CoreCounters, field_), NULL \
	}
#define MEASURE(topic_, func_)       \
	{                            \
		(topic_), 0, (func_) \
	}

/* ---- computed values ---- */

static int64_t
total(size_t counter)
{
	return vmq_counter_read(
		*(const VmqCounter *) (const void *) ((char *) &core.counters + counter));
}

#define READ(field_) total(offsetof(CoreCounters, field_))

/* The two counters are not read at the same moment, so the difference may be wrong for a moment. */
static int64_t
connected(void)
{
	return MAX(0, READ(connects) - READ(disconnects));
}

static int64_t
disconnected(void)
{
	return MAX(0, READ(sessions) - connected());
}

static int64_t
most_connected(void)
{
	static int64_t most;

	most = MAX(most, connected());
	return most;
}

static int64_t
packets_sent(void)
{
	return READ(packets_out) + READ(publishes_out);
}

static int64_t
dropped(void)
{
	return READ(dropped_queue_full) + READ(dropped_all_queues_full) + READ(dropped_memory) +
	       READ(dropped_unsent);
}

static int64_t
stored(void)
{
	return READ(messages) + READ(sealed);
}

static int64_t
stored_bytes(void)
{
	return READ(message_bytes) + READ(sealed_bytes);
}

static int64_t
retained(void)
{
	return retained_count(core.retained);
}

static int64_t
memory(void)
{
	return (int64_t) memory_now();
}

static int64_t
most_memory(void)
{
	return (int64_t) memory_most();
}

/* ---- all values ---- */

static const Value values[] = {
	COUNTER("clients/total", sessions),
	MEASURE("clients/connected", connected),
	MEASURE("clients/active", connected), /* deprecated in mosquitto, as is clients/inactive */
	MEASURE("clients/disconnected", disconnected),
	MEASURE("clients/inactive", disconnected),
	MEASURE("clients/maximum", most_connected),
	COUNTER("clients/expired", sessions_expired),
	COUNTER("messages/received", packets_in),
	MEASURE("messages/sent", packets_sent),
	COUNTER("messages/inflight", in_flight),
	MEASURE("messages/stored", stored), /* deprecated in mosquitto */
	MEASURE("store/messages/count", stored),
	MEASURE("store/messages/bytes", stored_bytes),
	COUNTER("subscriptions/count", subscriptions),
	COUNTER("shared_subscriptions/count", shared_subscriptions),
	MEASURE("retained messages/count", retained),
	MEASURE("heap/current", memory),
	MEASURE("heap/maximum", most_memory),
	MEASURE("publish/messages/dropped", dropped),
	COUNTER("publish/messages/received", publishes_in),
	COUNTER("publish/messages/sent", publishes_out),
	COUNTER("publish/bytes/received", payload_in),
	COUNTER("publish/bytes/sent", payload_out),
	COUNTER("bytes/received", bytes_in),
	COUNTER("bytes/sent", bytes_out),
};

/* Per minute, averaged over the last 1, 5 and 15 minutes. */
static const Value loads[] = {
	COUNTER("load/messages/received", packets_in),
	MEASURE("load/messages/sent", packets_sent),
	MEASURE("load/publish/dropped", dropped),
	COUNTER("load/publish/received", publishes_in),
	COUNTER("load/publish/sent", publishes_out),
	COUNTER("load/bytes/received", bytes_in),
	COUNTER("load/bytes/sent", bytes_out),
	COUNTER("load/sockets", connections),
	COUNTER("load/connections", connect_packets),
};

#define N_SPANS 3
static const struct {
	const char *name;
	double      ms;
} spans[N_SPANS] = {{"1min", 60000}, {"5min", 300000}, {"15min", 900000}};

/* The text that was published last, so that only changes are published. */
typedef char Text[32];

typedef struct {
	int64_t total;
	double  averages[N_SPANS];
	Text    published[N_SPANS];
} Load;

static struct {
	VmqTimer *timer;
	unsigned  interval_ms; /* 0: off */
	int64_t   started_ms, updated_ms;
	Text      version, uptime, values[G_N_ELEMENTS(values)];
	Load      loads[G_N_ELEMENTS(loads)];
} sys;

/* ---- publishing ---- */

/* An empty text clears the topic. */
static void
publish(const char *topic, const char *span, Text published, const char *text)
{
	char     full[128];
	VmqDraft draft = VMQ_DRAFT_INIT;

	if (strcmp(published, text) == 0)
		return;
	g_strlcpy(published, text, sizeof(Text));
	g_snprintf(full, sizeof(full), "$SYS/broker/%s%s%s", topic, *span != '\0' ? "/" : "", span);
	draft.topic = vmq_bytes(full);
	draft.payload = vmq_bytes(text);
	draft.retain = true;
	publish_submit(&draft);
}

static int64_t
measure(const Value *value)
{
	return value->measure != NULL ? value->measure() : total(value->counter);
}

static void
publish_values(void)
{
	Text text;

	for (unsigned i = 0; i < G_N_ELEMENTS(values); i++) {
		g_snprintf(text, sizeof(text), "%" G_GINT64_FORMAT, measure(&values[i]));
		publish(values[i].topic, "", sys.values[i], text);
	}
}

/* Exponentially weighted: after one span, 1/e of the old average is left. */
static void
average(Load *load, int64_t n, int64_t passed_ms)
{
	double per_minute =
		passed_ms > 0 ? (double) (n - load->total) * 60000 / (double) passed_ms : 0;

	for (unsigned i = 0; i < N_SPANS; i++)
		load->averages[i] = per_minute + exp(-(double) passed_ms / spans[i].ms) *
		                                         (load->averages[i] - per_minute);
	load->total = n;
}

static void
publish_loads(int64_t passed_ms)
{
	Text text;

	for (unsigned i = 0; i < G_N_ELEMENTS(loads); i++) {
		Load *load = &sys.loads[i];

		average(load, measure(&loads[i]), passed_ms);
		for (unsigned k = 0; k < N_SPANS; k++) {
			g_snprintf(text, sizeof(text), "%.2f", load->averages[k]);
			publish(loads[i].topic, spans[k].name, load->published[k], text);
		}
	}
}

static void
on_timer(void *unused)
{
	int64_t now_ms = vmq_now_ms();
	Text    text;

	(void) unused;
	publish("version", "", sys.version, "vibemqd version " PACKAGE_VERSION);
	g_snprintf(text, sizeof(text), "%" G_GINT64_FORMAT " seconds",
	           (now_ms - sys.started_ms) / 1000);
	publish("uptime", "", sys.uptime, text);
	publish_values();
	publish_loads(now_ms - sys.updated_ms);
	sys.updated_ms = now_ms;
	vmq_timer_set(sys.timer, sys.interval_ms);
}

static void
clear_all(void)
{
	publish("version", "", sys.version, "");
	publish("uptime", "", sys.uptime, "");
	for (unsigned i = 0; i < G_N_ELEMENTS(values); i++)
		publish(values[i].topic, "", sys.values[i], "");
	for (unsigned i = 0; i < G_N_ELEMENTS(loads); i++)
		for (unsigned k = 0; k < N_SPANS; k++)
			publish(loads[i].topic, spans[k].name, sys.loads[i].published[k], "");
}

int64_t
sys_get_value(const char *topic)
{
	for (unsigned i = 0; i < G_N_ELEMENTS(values); i++)
		if (g_str_equal(values[i].topic, topic))
			return measure(&values[i]);
	g_assert_not_reached();
}

double
sys_get_rate(const char *topic)
{
	for (unsigned i = 0; i < G_N_ELEMENTS(loads); i++)
		if (g_str_equal(loads[i].topic, topic))
			return sys.loads[i].averages[0] / 60;
	g_assert_not_reached();
}

/* ---- starting and stopping ---- */

void
sys_publish_every(unsigned interval_ms)
{
	if (sys.timer == NULL) {
		sys.timer = vmq_timer_new(on_timer, NULL);
		sys.started_ms = sys.updated_ms = vmq_now_ms();
	}
	sys.interval_ms = interval_ms;
	vmq_timer_stop(sys.timer);
	if (interval_ms != 0)
		on_timer(NULL);
	else
		clear_all();
}

void
sys_stop(void)
{
	g_clear_pointer(&sys.timer, vmq_timer_free);
}
