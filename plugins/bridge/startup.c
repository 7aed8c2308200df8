/* SPDX-License-Identifier: Apache-2.0 */
/* startup.c - keeps a node from being ready until messages are queued for its bridges */
#include "startup.h"

#include "remote.h"

#include <json-glib/json-glib.h>
#include <vibemq/log.h>
#include <vibemq/loop.h>

#define POLL_MS 10

/* A silent node must not keep the others from being asked again. */
#define ASK_AGAIN_MS 500

/* The longest wait, and the longest while no node says that it is about to subscribe. */
#define START_TIMEOUT_MS 10000
#define UNCLAIMED_MS     1000

struct Startup {
	VmqHost         *host;
	const GPtrArray *remotes;
	VmqCounter       timeouts;
	VmqTimer        *timer;
	VmqAsk          *ask;      /* NULL: it has been answered */
	GHashTable      *queueing; /* the names of the bridges that some node has reported so */
	int64_t          began_ms, asked_ms, claimed_ms;
};

/* An older node has no member "queueing", but a backlog if it has the session. */
static void
read_line(Startup *startup, const char *text)
{
	g_autoptr(JsonNode) node = *text != '\0' ? json_from_string(text, NULL) : NULL;

	if (node == NULL || !JSON_NODE_HOLDS_OBJECT(node))
		return;

	JsonObject *line = json_node_get_object(node);
	const char *name = json_object_get_string_member_with_default(line, "bridge", NULL);

	if (name != NULL && json_object_get_boolean_member_with_default(
				    line, "queueing", json_object_has_member(line, "backlog")))
		g_hash_table_add(startup->queueing, g_strdup(name));
	else if (json_object_has_member(line, "queueing"))
		startup->claimed_ms = vmq_now_ms();
}

static void
on_lines(VmqAsk *ask, VmqBytes bytes, bool is_last, void *data)
{
	Startup         *startup = data;
	g_autofree char *text =
		g_strndup(bytes.size > 0 ? (const char *) bytes.data : "", bytes.size);
	g_auto(GStrv) lines = g_strsplit(text, "\n", -1);

	for (char **line = lines; *line != NULL; line++)
		read_line(startup, *line);
	if (is_last)
		g_clear_pointer(&startup->ask, vmq_ask_free);
	else
		vmq_ask_next(ask);
}

static void
ask_nodes(Startup *startup)
{
	if (startup->ask != NULL && vmq_now_ms() - startup->asked_ms < ASK_AGAIN_MS)
		return;
	vmq_ask_free(startup->ask);
	startup->ask = vmq_ask_new(startup->host, vmq_bytes("{\"command\":\"bridges\"}"), 0,
	                           on_lines, startup);
	startup->asked_ms = vmq_now_ms();
}

/* Returns a bridge that is still waited for, or NULL. */
static const Remote *
find_missing(const Startup *startup)
{
	for (guint i = 0; i < startup->remotes->len; i++) {
		const Remote *remote = startup->remotes->pdata[i];
		Queueing      queueing = remote_get_queueing(remote);

		if (queueing == QUEUEING_SOON ||
		    (queueing == QUEUEING_ELSEWHERE &&
		     !g_hash_table_contains(startup->queueing, remote_name(remote))))
			return remote;
	}
	return NULL;
}

static void
check(void *data)
{
	Startup      *startup = data;
	const Remote *missing = find_missing(startup);

	if (missing != NULL && remote_get_queueing(missing) == QUEUEING_SOON)
		startup->claimed_ms = vmq_now_ms();
	if (missing != NULL && vmq_now_ms() < MIN(startup->began_ms + START_TIMEOUT_MS,
	                                          startup->claimed_ms + UNCLAIMED_MS)) {
		ask_nodes(startup);
		vmq_timer_set(startup->timer, POLL_MS);
		vmq_set_waiting(startup->host, "the subscriptions of its bridges");
		return;
	}
	if (missing != NULL) {
		vmq_counter_add(startup->timeouts, 1);
		vmq_warn("bridge",
		         "%s: no node has reported in time that it queues messages for this bridge, "
		         "so the first ones may not be forwarded; check that all nodes have the "
		         "bridge and a cluster secret",
		         remote_name(missing));
	}
	g_clear_pointer(&startup->ask, vmq_ask_free);
	vmq_set_waiting(startup->host, NULL);
}

Startup *
startup_new(VmqHost *host, const GPtrArray *remotes, VmqCounter timeouts)
{
	Startup *startup = g_new0(Startup, 1);

	startup->host = host;
	startup->remotes = remotes;
	startup->timeouts = timeouts;
	startup->timer = vmq_timer_new(check, startup);
	startup->queueing = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
	startup->began_ms = startup->claimed_ms = vmq_now_ms();
	for (guint i = 0; i < remotes->len; i++)
		remote_choose_again(remotes->pdata[i]);
	check(startup);
	return startup;
}

void
startup_free(Startup *startup)
{
	if (startup == NULL)
		return;
	vmq_ask_free(startup->ask);
	vmq_timer_free(startup->timer);
	g_hash_table_unref(startup->queueing);
	g_free(startup);
}
