/* SPDX-License-Identifier: Apache-2.0 */
/* denial_stats.c - counts the messages, subscriptions and logins that were denied in the last five minutes */
#include "core/watch/denial_stats.h"

#include "base/quote.h"
#include "core/common/client.h"
#include "core/common/core.h"
#include "mqtt/utf8.h"
#include "run/lock.h"

#include <internal/bucket.h>
#include <internal/timeline.h>
#include <vibemq/hash.h>
#include <vibemq/loop.h>

/* A sliding window of five minutes. */
#define STEP_MS 10000
#define N_STEPS 30

/* The hash of a client's identifier chooses one set of entries. */
#define N_SETS   128
#define SET_SIZE 8

/* The denials of a client begin anew after this time without one. */
#define QUIET_MS INT64_C(3600000)

/* The events of one action are at least EVENT_GAP_MS apart, and after a burst EVENT_MS. */
#define EVENT_GAP_MS 300000
#define EVENT_MS     INT64_C(3600000)
#define EVENT_BURST  3

/* This total is an event, too, and so is each tenfold of it. */
#define FIRST_MILESTONE 100

typedef struct {
	int64_t  step; /* The latest one. */
	uint64_t sum;
	uint32_t counts[N_STEPS];
} SlidingCount;

typedef struct {
	SlidingCount count;
	DeniedClient client;
} Entry;

typedef struct {
	SlidingCount total;
	TokenBucket  events;
	int64_t      next_event_ms;
	uint64_t     milestone; /* The last one that the total has reached, or 0. */
	int64_t      milestone_ms;
} ActionStats;

typedef struct {
	const char       *things, *verb;
	const VmqCounter *counter;
	VmqEventKind      event;
	unsigned          table;
} ActionKind;

/* Anybody can be refused a login. Logins have a table of their own, so that they displace no others. */
#define N_TABLES 2

/* clang-format off */
static const ActionKind kinds[N_DENIED_ACTIONS] = {
	[DENIED_PUBLISH]   = {"messages",      "denied",  &core.counters.publishes_denied,  VMQ_EVENT_DENIAL, 0},
	[DENIED_SUBSCRIBE] = {"subscriptions", "denied",  &core.counters.subscribes_denied, VMQ_EVENT_DENIAL, 0},
	[DENIED_LOGIN]     = {"logins",        "refused", &core.counters.logins_refused,    VMQ_EVENT_LOGIN,  1},
};
/* clang-format on */

static Lock        lock = LOCK_INIT;
static Entry      *entries[N_TABLES * N_SETS * SET_SIZE]; /* Each is allocated at its first use. */
static ActionStats actions[N_DENIED_ACTIONS];

/* Moves the window to the present, adds `n`, and returns the sum. */
static uint64_t
slide(SlidingCount *count, uint32_t n)
{
	int64_t step = vmq_now_ms() / STEP_MS;

	for (count->step = MAX(count->step, step - N_STEPS); count->step < step;) {
		uint32_t *expired = &count->counts[++count->step % N_STEPS];

		count->sum -= *expired;
		*expired = 0;
	}
	count->counts[count->step % N_STEPS] += n;
	return count->sum += n;
}

/* Returns the client's entry, or else an emptied one. */
static Entry *
find_entry(const DeniedClient *client)
{
	size_t  number = kinds[client->action].table * N_SETS + vmq_str_hash(client->id) % N_SETS;
	Entry **set = &entries[number * SET_SIZE];
	Entry  *least = set[0];

	for (unsigned i = 0; i < SET_SIZE; i++) {
		Entry *entry = set[i];

		if (entry == NULL)
			return set[i] = g_new0(Entry, 1);
		if (entry->client.action == client->action &&
		    entry->client.mount == client->mount &&
		    g_str_equal(entry->client.id, client->id))
			return entry;

		uint64_t n = slide(&entry->count, 0);

		if (n < least->count.sum ||
		    (n == least->count.sum && entry->client.last_ms < least->client.last_ms))
			least = entry;
	}
	*least = (Entry){0};
	return least;
}

/* Milestones count anew when the total has fallen much, but at most once in EVENT_MS. */
static bool
reach_milestone(ActionStats *stats, uint64_t total, int64_t now_ms)
{
	if (total < stats->milestone / 10 && now_ms - stats->milestone_ms > EVENT_MS)
		stats->milestone = 0;
	if (total < MAX(10 * stats->milestone, FIRST_MILESTONE))
		return false;
	stats->milestone = total;
	stats->milestone_ms = now_ms;
	return true;
}

static void
append_field(GString *text, const char *name, const char *value)
{
	if (*value == '\0')
		return;
	g_string_append_printf(text, " %s=", name);
	quote_value(text, value, strlen(value));
}

/* `milestone` is 0 for the first denial of a client. */
static void
add_event(const DeniedClient *client, uint64_t milestone)
{
	const ActionKind *kind = &kinds[client->action];
	g_autoptr(GString) text = g_string_new(NULL);

	if (milestone > 0)
		g_string_printf(
			text, "%" G_GUINT64_FORMAT " %s were %s within five minutes, the last with",
			milestone, kind->things, kind->verb);
	else
		g_string_printf(text, "%s are being %s, beginning with", kind->things, kind->verb);
	append_field(text, "client", client->id);
	if (client->action == DENIED_LOGIN) {
		/* The timeline is stored, and a refused user name may be a misplaced password. */
		g_string_append_printf(text, ": %s", client->detail);
	} else {
		append_field(text, "user", client->user);
		append_field(text, client->action == DENIED_PUBLISH ? "topic" : "filter",
		             client->detail);
	}
	vmq_timeline_add(kind->event, VMQ_LOG_WARN, client->id, 0, "%s", text->str);
}

/* `zeroed` is one of the texts of a new DeniedClient. */
static void
copy_text(char *zeroed, VmqBytes text)
{
	memcpy(zeroed, text.data, mqtt_utf8_cut(text, DENIED_TEXT_BYTES).size);
}

/* The same for a name, which may be a misplaced token. */
static void
copy_name(char *zeroed, const char *name)
{
	g_autofree char *shown = quote_hide_tokens(name);

	copy_text(zeroed, vmq_bytes(shown != NULL ? shown : name));
}

void
denial_stats_add(DeniedAction action, const VmqClient *client, VmqBytes detail)
{
	int64_t      now_ms = vmq_now_ms();
	DeniedClient denied = {.action = action, .last_ms = now_ms, .mount = client->mount};
	ActionStats *stats = &actions[action];

	copy_name(denied.id, client->id);
	copy_name(denied.user, client->username != NULL ? client->username : "");
	copy_text(denied.detail, detail);
	vmq_counter_add(*kinds[action].counter, 1);
	lock_take(&lock);

	Entry *entry = find_entry(&denied);
	bool   is_first = entry->client.last_ms == 0 || now_ms - entry->client.last_ms > QUIET_MS;
	bool   is_event = is_first && now_ms >= stats->next_event_ms &&
	                bucket_take(&stats->events, now_ms, EVENT_MS, EVENT_BURST * EVENT_MS);

	if (is_event)
		stats->next_event_ms = now_ms + EVENT_GAP_MS;
	entry->client = denied;
	slide(&entry->count, 1);

	uint64_t total = slide(&stats->total, 1);
	bool     is_milestone = reach_milestone(stats, total, now_ms);

	lock_release(&lock);
	if (is_event || is_milestone)
		add_event(&denied, is_milestone ? total : 0);
}

GArray *
denial_stats_list(uint64_t totals[N_DENIED_ACTIONS])
{
	GArray *clients = g_array_new(FALSE, FALSE, sizeof(DeniedClient));

	lock_take(&lock);
	for (DeniedAction action = 0; action < N_DENIED_ACTIONS; action++)
		totals[action] = slide(&actions[action].total, 0);
	for (unsigned i = 0; i < G_N_ELEMENTS(entries); i++) {
		if (entries[i] == NULL || slide(&entries[i]->count, 0) == 0)
			continue;
		entries[i]->client.n = entries[i]->count.sum;
		g_array_append_val(clients, entries[i]->client);
	}
	lock_release(&lock);
	return clients;
}

void
denial_stats_clear(void)
{
	for (unsigned i = 0; i < G_N_ELEMENTS(entries); i++)
		g_clear_pointer(&entries[i], g_free);
	memset(actions, 0, sizeof(actions));
}
