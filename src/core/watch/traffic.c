/* SPDX-License-Identifier: Apache-2.0 */
/* traffic.c - the last message and the rate of each topic, while an operator watches */
#include "core/watch/traffic.h"

#include "base/rate.h"
#include "core/common/core.h"
#include "core/memory/memory.h"
#include "run/worker.h"

#include <vibemq/log.h>

#define SPAN_MS 10000

/* What a level takes besides its text: its node, its place in two tables, and malloc()'s share. */
#define LEVEL_BYTES (sizeof(TrafficTopic) + sizeof(TreeNode) + 80)

/* The most topics that are freed in one turn. */
#define FREE_AT_ONCE 2000

_Thread_local Traffic *traffic_here;

static Traffic         *of_worker[WORKER_MAX]; /* for traffic_stop() */
static _Atomic uint64_t used_bytes;            /* by all workers */

/* ---- rates ---- */

static TrafficRate
rate_at(TrafficRate rate, int64_t span)
{
	if (rate.span == span)
		return rate;
	return (TrafficRate){.span = span, .n_before = rate.span + 1 == span ? rate.n_now : 0};
}

static void
count(TrafficRate *rate, int64_t span)
{
	*rate = rate_at(*rate, span);
	rate->n_now++;
}

int64_t
traffic_per_minute(const Traffic *traffic, TrafficRate rate, int64_t now_ms)
{
	int64_t     passed_ms = now_ms - traffic->since_ms;
	TrafficRate now = rate_at(rate, passed_ms / SPAN_MS);
	int64_t     n_by_span =
		(int64_t) now.n_now * SPAN_MS + now.n_before * (SPAN_MS - passed_ms % SPAN_MS);

	return rate_per_second(n_by_span * 60, SPAN_MS * CLAMP(passed_ms, 1000, SPAN_MS));
}

/* ---- topics that are followed ---- */

static GList *
find_followed(const Traffic *traffic, VmqBytes topic)
{
	for (GList *link = traffic->followed.head; link != NULL; link = link->next) {
		const TrafficRecent *recent = link->data;

		if (recent->topic_size == topic.size &&
		    memcmp(recent->topic, topic.data, topic.size) == 0)
			return link;
	}
	return NULL;
}

static void
add_recent(TrafficRecent *recent, const TrafficTopic *last)
{
	TrafficMessage *message = &recent->messages[recent->n++ % TRAFFIC_RECENT];

	message->at_ms = last->at_ms;
	message->qos = last->qos;
	message->payload_size = last->payload_size;
	message->value_size = MIN(last->value_size, sizeof(message->value));
	if (message->value_size > 0)
		memcpy(message->value, last->value, message->value_size);
}

const TrafficRecent *
traffic_follow(VmqBytes topic)
{
	GQueue *followed = &traffic_here->followed;
	GList  *link = find_followed(traffic_here, topic);

	if (link != NULL) {
		g_queue_unlink(followed, link);
		g_queue_push_head_link(followed, link);
		return link->data;
	}

	TREE_PATH(path, topic);
	const TreeNode     *node = tree_find(traffic_here->root, path);
	const TrafficTopic *last = node != NULL ? node->value : NULL;
	TrafficRecent      *recent = g_malloc0(sizeof(TrafficRecent) + topic.size);

	recent->topic_size = topic.size;
	memcpy(recent->topic, topic.data, topic.size);
	if (last != NULL && last->n_messages > 0)
		add_recent(recent, last);
	if (followed->length == TRAFFIC_FOLLOWED)
		g_free(g_queue_pop_tail(followed));
	g_queue_push_head(followed, recent);
	return recent;
}

/* ---- recording ---- */

static bool
has_room(size_t bytes)
{
	uint64_t most = core_limits()->max_traffic_bytes;

	return !memory_is_short() && (most == 0 || used_bytes + bytes <= most);
}

static void
leave_out(Traffic *traffic, VmqBytes topic)
{
	traffic->n_left_out++;
	vmq_counter_add(core.counters.traffic_left_out, 1);
	vmq_warn_limited(60000, "control",
	                 "topic=%.*s is delivered, but missing in the live view of topics: %s",
	                 (int) topic.size, (const char *) topic.data,
	                 topic.size > TRAFFIC_TOPIC_MAX ? "it has more than 1024 bytes"
	                 : memory_is_short()            ? "limits.memory_limit is reached"
	                                                : "limits.max_traffic_bytes is reached");
}

/* Gives a value to the node, and to those above it that have none. */
static void
add_topics(Traffic *traffic, TreeNode *node)
{
	unsigned first = traffic->topics->len;

	for (; node->parent != NULL && node->value == NULL; node = node->parent) {
		TrafficTopic *topic = g_new0(TrafficTopic, 1);

		topic->node = node;
		node->value = topic;
		used_bytes += LEVEL_BYTES + node->level_size;
		g_ptr_array_insert(traffic->topics, (int) first, topic);
	}
}

/* NULL: there is no room for it. */
static TreeNode *
find_or_add(Traffic *traffic, VmqBytes topic)
{
	TREE_PATH(path, topic);
	TreeNode *node = tree_find(traffic->root, path);

	if (node == NULL && has_room(path->n * LEVEL_BYTES + topic.size)) {
		node = tree_insert(traffic->root, path);
		add_topics(traffic, node);
	}
	return node;
}

static void
keep_value(TrafficTopic *topic, VmqBytes payload)
{
	uint32_t wanted = (uint32_t) MIN(payload.size, TRAFFIC_VALUE_MAX);

	if (wanted > topic->value_room && has_room(wanted - topic->value_room)) {
		used_bytes += wanted - topic->value_room;
		topic->value = g_realloc(topic->value, wanted);
		topic->value_room = wanted;
	}
	topic->payload_size = (uint32_t) payload.size;
	topic->value_size = MIN(wanted, topic->value_room);
	if (topic->value_size > 0)
		memcpy(topic->value, payload.data, topic->value_size);
}

void
traffic_record(const VmqMsg *msg, int64_t now_ms)
{
	Traffic  *traffic = traffic_here;
	VmqBytes  name = msg_topic(msg);
	int64_t   span = (now_ms - traffic->since_ms) / SPAN_MS;
	TreeNode *node = name.size <= TRAFFIC_TOPIC_MAX ? find_or_add(traffic, name) : NULL;

	if (node == NULL) {
		leave_out(traffic, name);
		return;
	}

	TrafficTopic *topic = node->value;
	bool          is_new = topic->n_messages++ == 0;
	const GList  *followed = find_followed(traffic, name);

	topic->at_ms = now_ms;
	topic->qos = msg->qos;
	count(&topic->rate, span);
	keep_value(topic, msg_payload(msg));
	if (followed != NULL)
		add_recent(followed->data, topic);
	for (; node->parent != NULL; node = node->parent) {
		TrafficTopic *above = node->value;

		above->n_topics += is_new;
		above->n_unretained += is_new && !msg->retain && above != topic;
		count(&above->rate_all, span);
	}
}

/* ---- beginning and end ---- */

const Traffic *
traffic_begin(int64_t now_ms)
{
	uint64_t most = core_limits()->max_traffic_bytes;

	if (traffic_here != NULL && most != traffic_here->max_bytes && most != 0 &&
	    used_bytes > most)
		traffic_end();
	if (traffic_here == NULL) {
		traffic_here = of_worker[vmq_worker_here()] = g_new0(Traffic, 1);
		traffic_here->root = tree_new();
		traffic_here->topics = g_ptr_array_new();
		traffic_here->since_ms = now_ms;
		traffic_here->max_bytes = most;
	}
	return traffic_here;
}

static void
free_last_topic(Traffic *traffic)
{
	TrafficTopic *topic = g_ptr_array_steal_index(traffic->topics, traffic->topics->len - 1);

	used_bytes -= LEVEL_BYTES + topic->node->level_size + topic->value_room;
	topic->node->value = NULL;
	tree_prune(topic->node);
	g_free(topic->value);
	g_free(topic);
}

static void
free_all(void *data)
{
	Traffic *traffic = data;

	while (traffic->topics->len > 0)
		free_last_topic(traffic);
	g_queue_clear_full(&traffic->followed, g_free);
	tree_free(traffic->root, NULL);
	g_ptr_array_unref(traffic->topics);
	g_free(traffic);
}

static void
free_some(void *data)
{
	Traffic *traffic = data;

	if (traffic->topics->len <= FREE_AT_ONCE) {
		free_all(traffic);
		return;
	}
	for (unsigned i = 0; i < FREE_AT_ONCE; i++)
		free_last_topic(traffic);
	vmq_invoke(vmq_worker_here(), free_some, traffic, free_all);
}

void
traffic_end(void)
{
	of_worker[vmq_worker_here()] = NULL;
	if (traffic_here != NULL)
		free_some(g_steal_pointer(&traffic_here));
}

void
traffic_stop(void)
{
	traffic_here = NULL;
	for (unsigned i = 0; i < WORKER_MAX; i++)
		if (of_worker[i] != NULL)
			free_all(g_steal_pointer(&of_worker[i]));
}
