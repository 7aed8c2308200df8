/* SPDX-License-Identifier: Apache-2.0 */
/*
 * live.c - the command traffic: last values and rates of topics, one page of one branch at a time
 *
 * The first request makes the workers record (core/watch/traffic.h), and they stop when nobody has asked
 * for a while. Nothing is pushed to whoever watches, so a slow one costs nothing. The tree may be
 * gone between two parts: a walk remembers names and numbers, and no pointers.
 */
#include "control/messages/live.h"

#include "base/clock.h"
#include "control/messages/topics.h"
#include "core/watch/traffic.h"

#include <internal/control.h>
#include <vibemq/loop.h>

/* How long the workers record after the last request. */
#define RECORD_MS 60000

/* A long topic counts as one more for each of so many bytes. */
#define LOOK_BYTES 64

typedef struct {
	Paging     *paging; /* of the names of topics */
	bool        has_seen_all;
	unsigned    next;  /* in Traffic.topics, for a search */
	GByteArray *level; /* of the child that was looked at last; NULL: none */
	uint32_t    hash;  /* of this level */
} Walk;

static VmqTimer *idle;

/* `topic` is NULL for the root. Returns NULL if nothing was published there. */
static const TreeNode *
find_node(const Traffic *traffic, const char *topic)
{
	if (topic == NULL)
		return traffic->root;

	TREE_PATH(path, vmq_bytes(topic));
	return tree_find(traffic->root, path);
}

/* ---- choosing a page ---- */

static void
look_at_children(Walk *walk, VmqAnswer *answer, const Traffic *traffic, const char *branch)
{
	const TreeNode *parent = find_node(traffic, branch);
	TreeLevel       level = {.hash = walk->hash};
	bool            is_first = walk->level == NULL;

	if (is_first)
		walk->level = g_byte_array_sized_new(1);
	level.text = (VmqBytes){walk->level->data, walk->level->len};
	for (; !vmq_answer_is_full(answer);
	     vmq_answer_charge(answer, 1 + level.text.size / LOOK_BYTES)) {
		const TreeNode *child =
			parent != NULL ? tree_child_after(parent, is_first ? NULL : &level) : NULL;

		if (child == NULL) {
			walk->has_seen_all = true;
			return;
		}
		is_first = false;
		level = tree_level(child);
		paging_key_text(walk->paging, level.text);
		if (paging_wants(walk->paging))
			paging_add(walk->paging, tree_text(child));
	}
	g_byte_array_set_size(walk->level, 0);
	g_byte_array_append(walk->level, level.text.data, (unsigned) level.text.size);
	walk->hash = level.hash;
}

static void
search(Walk *walk, VmqAnswer *answer, const Traffic *traffic, const char *branch, const char *text)
{
	g_autofree char *prefix = branch != NULL ? g_strconcat(branch, "/", NULL) : g_strdup("");

	for (; walk->next < traffic->topics->len && !vmq_answer_is_full(answer);
	     vmq_answer_charge(answer, 1)) {
		const TrafficTopic *topic = traffic->topics->pdata[walk->next++];

		if (topic->n_messages == 0)
			continue;

		g_autofree char *name = tree_text(topic->node);

		vmq_answer_charge(answer, strlen(name) / LOOK_BYTES);
		if (!g_str_has_prefix(name, prefix) || !paging_matches(name, text))
			continue;
		paging_key_text(walk->paging, vmq_bytes(name + strlen(prefix)));
		if (paging_wants(walk->paging))
			paging_add(walk->paging, g_steal_pointer(&name));
	}
	walk->has_seen_all = walk->next >= traffic->topics->len;
}

/* ---- lines ---- */

/* Returns whether there is such a topic. */
static bool
put_topic(const VmqRequest *request, VmqAnswer *answer, const Traffic *traffic, const char *name,
          size_t value_bytes)
{
	const TreeNode *node = find_node(traffic, name);
	int64_t         now_ms = vmq_now_ms();

	if (node == NULL)
		return false;

	const TrafficTopic *topic = node->value;

	vmq_answer_line(answer, "traffic");
	vmq_answer_text(answer, "topic", name);
	vmq_answer_number(answer, "below", topic->n_topics - (topic->n_messages > 0));
	vmq_answer_number(answer, "unretained_below", topic->n_unretained);
	vmq_answer_number(answer, "branch_per_minute",
	                  traffic_per_minute(traffic, topic->rate_all, now_ms));
	if (topic->n_messages == 0)
		return true;
	vmq_answer_number(answer, "per_minute", traffic_per_minute(traffic, topic->rate, now_ms));
	vmq_answer_number(answer, "messages", (int64_t) topic->n_messages);
	vmq_answer_number(answer, "at_ms", clock_wall_ms() - clock_monotonic_ms() + topic->at_ms);
	vmq_answer_number(answer, "ago_s", (now_ms - topic->at_ms) / 1000);
	vmq_answer_number(answer, "qos", topic->qos);
	vmq_answer_number(answer, "payload_bytes", topic->payload_size);
	value_put(request, answer, (VmqBytes){topic->value, topic->value_size}, topic->payload_size,
	          value_bytes);
	return true;
}

static void
put_recent(const VmqRequest *request, VmqAnswer *answer, const TrafficRecent *recent)
{
	int64_t wall_offset_ms = clock_wall_ms() - clock_monotonic_ms();

	for (unsigned i = 1; i <= MIN(recent->n, TRAFFIC_RECENT); i++) {
		const TrafficMessage *message = &recent->messages[(recent->n - i) % TRAFFIC_RECENT];

		vmq_answer_line(answer, "recent");
		vmq_answer_number(answer, "at_ms", wall_offset_ms + message->at_ms);
		vmq_answer_number(answer, "qos", message->qos);
		vmq_answer_number(answer, "payload_bytes", message->payload_size);
		value_put(request, answer, (VmqBytes){message->value, message->value_size},
		          message->payload_size, VALUE_PREVIEW_BYTES);
	}
}

static VmqAnswerState
put_page(const VmqRequest *request, VmqAnswer *answer, const Traffic *traffic, Paging *paging)
{
	while (!vmq_answer_is_full(answer)) {
		const char *name = paging_next(paging);

		if (name == NULL) {
			paging_put_total(paging, answer);
			vmq_answer_number(answer, "recorded_for_s",
			                  (vmq_now_ms() - traffic->since_ms) / 1000);
			vmq_answer_number(answer, "left_out", (int64_t) traffic->n_left_out);
			return VMQ_ANSWER_DONE;
		}
		if (put_topic(request, answer, traffic, name, VALUE_PREVIEW_BYTES))
			paging_put_key(paging, answer);
	}
	return VMQ_ANSWER_MORE;
}

/* ---- the command ---- */

static void
clear_walk(void *data)
{
	Walk *walk = data;

	paging_free(walk->paging);
	g_clear_pointer(&walk->level, g_byte_array_unref);
}

static VmqAnswerState
run_traffic(G_GNUC_UNUSED void *unused, const VmqRequest *request, VmqAnswer *answer,
            G_GNUC_UNUSED uint64_t *position)
{
	const char    *branch = vmq_request_get(request, "branch");
	const char    *text = vmq_request_get(request, "text");
	const char    *only = vmq_request_get(request, "topic");
	const Traffic *traffic = traffic_begin(vmq_now_ms());

	if (only != NULL) {
		if (vmq_topic_is_valid(vmq_bytes(only)))
			put_topic(request, answer, traffic, only, VALUE_MAX_BYTES);
		else
			vmq_answer_error(answer, "\"%s\" is not a topic name", only);
		return VMQ_ANSWER_DONE;
	}

	Walk *walk = vmq_request_get_state(request, sizeof(Walk), clear_walk);

	if (walk->paging == NULL)
		walk->paging = topics_paging_new(request, answer);
	if (walk->paging == NULL)
		return VMQ_ANSWER_DONE;
	if (!walk->has_seen_all && text != NULL)
		search(walk, answer, traffic, branch, text);
	else if (!walk->has_seen_all)
		look_at_children(walk, answer, traffic, branch);
	return walk->has_seen_all ? put_page(request, answer, traffic, walk->paging)
	                          : VMQ_ANSWER_MORE;
}

static void
end_traffic(G_GNUC_UNUSED void *unused, G_GNUC_UNUSED uint64_t position)
{
	if (idle != NULL)
		vmq_timer_set(idle, RECORD_MS);
}

static VmqAnswerState
run_recent(G_GNUC_UNUSED void *unused, const VmqRequest *request, VmqAnswer *answer,
           G_GNUC_UNUSED uint64_t *position)
{
	const char *topic = vmq_request_get(request, "topic");

	traffic_begin(vmq_now_ms());
	if (vmq_topic_is_valid(vmq_bytes(topic)))
		put_recent(request, answer, traffic_follow(vmq_bytes(topic)));
	else
		vmq_answer_error(answer, "\"%s\" is not a topic name", topic);
	return VMQ_ANSWER_DONE;
}

static const VmqArgument arguments_of_recent[] = {
	{.name = "topic",
         .value = "TOPIC",
         .is_first = true,
         .is_required = true,
         .help = "the topic"},
	VALUE_ARGUMENT,
	{.name = NULL},
};

static const VmqArgument arguments[] = {
	TOPICS_ARGUMENTS,
	{.name = "topic",
         .value = "TOPIC",
         .help = "instead, only this topic, with its whole value"},
	{.name = NULL},
};

static const VmqCommand commands[] = {
	{.name = "traffic",
         .help = "lists active topics with their rates; the first call starts to record",
         .arguments = arguments,
         .flags = VMQ_COMMAND_EACH_WORKER,
         .run = run_traffic,
         .end = end_traffic},
	{.name = "recent",
         .help = "lists the last messages of a topic; the first call starts to record",
         .arguments = arguments_of_recent,
         .flags = VMQ_COMMAND_EACH_WORKER,
         .run = run_recent,
         .end = end_traffic},
	{.name = NULL},
};

static void
end_recording(G_GNUC_UNUSED void *unused)
{
	traffic_end();
}

static void
on_idle(G_GNUC_UNUSED void *unused)
{
	for (unsigned i = 0; i < vmq_workers(); i++)
		vmq_invoke(i, end_recording, NULL, NULL);
}

void
live_start(void)
{
	idle = vmq_timer_new(on_idle, NULL);
	vmq_commands_add(NULL, commands, NULL);
}

void
live_stop(void)
{
	g_clear_pointer(&idle, vmq_timer_free);
}
