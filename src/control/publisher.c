/* SPDX-License-Identifier: Apache-2.0 */
/* publisher.c - the first half of the way of a message: may this client publish it, and where? */
#include "control/publisher.h"

#include "core/access.h"
#include "core/core.h"
#include "core/hold.h"
#include "core/hooks.h"
#include "net/conn.h"
#include "route/router.h"
#include "session/inspect.h"

#include <internal/control.h>
#include <internal/service_name.h>
#include <internal/survey.h>
#include <vibemq/hash.h>
#include <vibemq/loop.h>

/* ---- the command ---- */

const char *
publisher_get_prefix(const char *mount)
{
	return g_strcmp0(mount, INSIDE_MOUNT) != 0 ? mount : NULL;
}

static const char *
refuse(const VmqClient *client, const char *topic, bool is_absent)
{
	VmqAccess access = {.kind = VMQ_ACCESS_PUBLISH,
	                    .client = client,
	                    .topic = topic,
	                    .is_question = true,
	                    .is_review = is_absent,
	                    .is_absent = is_absent};

	if (topic_is_sys(vmq_bytes(topic)))
		return "only the broker publishes below $SYS";
	if (hooks_authorize(&access) != VMQ_DENY)
		return NULL;
	return access.why != NULL ? access.why : "a plugin denies it";
}

const char *
publisher_refuse_absent(const char *client_id, const char *username, const char *topic)
{
	return refuse(&(VmqClient){.id = client_id, .username = username, .address = "-"}, topic,
	              true);
}

bool
publisher_needs_service(const char *client_id, const char *username, const char *topic)
{
	const VmqClient absent = {.id = client_id, .username = username, .address = "-"};

	return access_needs_service(&absent, VMQ_ACCESS_PUBLISH, topic);
}

/* Sets *refusal with a denial. */
static VmqRuling
peek_ruling(const SessionInfo *info, const char *topic, const char **refusal)
{
	VmqAccess access = {.kind = VMQ_ACCESS_PUBLISH, .topic = topic};

	if (info->client == NULL)
		return publisher_needs_service(info->owner.client_id, info->owner.username, topic)
		               ? VMQ_RULING_UNKNOWN
		               : VMQ_RULING_ALLOW;

	VmqRuling ruling = conn_peek_ruling(info->client, &access);

	if (ruling == VMQ_RULING_DENY)
		*refusal = access.why;
	return ruling;
}

static void
put_publisher(VmqAnswer *answer, const SessionInfo *info, const char *topic)
{
	const char *refusal = info->client != NULL
	                              ? refuse(info->client, topic, false)
	                              : publisher_refuse_absent(info->owner.client_id,
	                                                        info->owner.username, topic);
	bool        is_unasked =
		refusal == NULL && peek_ruling(info, topic, &refusal) == VMQ_RULING_UNKNOWN;

	vmq_answer_line(answer, "publisher");
	vmq_answer_text(answer, "client", info->owner.client_id);
	vmq_answer_text(answer, "mount_point", publisher_get_prefix(info->owner.mount));
	if (session_kind_rules[info->kind].is_inside)
		vmq_answer_switch(answer, "inside", true);
	vmq_answer_switch(answer, "connected", info->client != NULL);
	vmq_answer_text(answer, "topic", topic);
	vmq_answer_switch(answer, "allowed", refusal == NULL);
	vmq_answer_text(answer, "why", refusal);
	if (is_unasked) {
		vmq_answer_switch(answer, "service_decides", true);
		vmq_answer_text(answer, "service", vmq_rights_service_get_name());
	}
	vmq_answer_text(answer, "hold_text", hold_explain());
}

/* For a client that has gone, such as mosquitto_pub. */
static void
put_absent(const VmqRequest *request, VmqAnswer *answer, const char *user)
{
	const char *id = vmq_request_get(request, "client"),
		   *topic = vmq_request_get(request, "topic");
	const char *refusal = publisher_refuse_absent(id, *user != '\0' ? user : NULL, topic);

	vmq_answer_line(answer, "publisher");
	vmq_answer_text(answer, "client", id);
	vmq_answer_text(answer, "user", user);
	vmq_answer_text(answer, "topic", topic);
	vmq_answer_switch(answer, "allowed", refusal == NULL);
	vmq_answer_text(answer, "why", refusal);
	if (refusal == NULL && publisher_needs_service(id, *user != '\0' ? user : NULL, topic)) {
		vmq_answer_switch(answer, "service_decides", true);
		vmq_answer_text(answer, "service", vmq_rights_service_get_name());
	}
}

/* The most groups that are looked at for one part. */
#define GROUPS_AT_ONCE 1000

typedef struct {
	uint64_t position; /* of sessions_next_of() */
	Matches  matches;  /* with the groups that are still to be listed */
} Progress;

/* These groups do not let the message go to other nodes. */
static void
put_groups(VmqAnswer *answer, Matches *matches)
{
	for (unsigned i = 0;
	     i < GROUPS_AT_ONCE && matches->n_groups > 0 && !vmq_answer_is_full(answer); i++) {
		g_autofree char *group =
			router_name_group(core.router, matches->groups[--matches->n_groups]);
		uint32_t n =
			group != NULL ? router_count_members(core.router, group).n_connected : 0;

		if (n == 0)
			continue;
		vmq_answer_line(answer, "group");
		vmq_answer_text(answer, "group", group);
		vmq_answer_number(answer, "connected_members", n);
	}
}

static void
clear_progress(void *data)
{
	matches_free(&((Progress *) data)->matches);
}

static VmqAnswerState
run_may_publish(G_GNUC_UNUSED void *unused, const VmqRequest *request, VmqAnswer *answer,
                G_GNUC_UNUSED uint64_t *position)
{
	const char *given = vmq_request_get(request, "topic");

	if (!vmq_topic_is_valid(vmq_bytes(given))) {
		vmq_answer_error(answer, "\"%s\" is not a topic name", given);
		return VMQ_ANSWER_DONE;
	}
	if (vmq_request_get(request, "user") != NULL) {
		if (vmq_worker_here() == 0)
			put_absent(request, answer, vmq_request_get(request, "user"));
		return VMQ_ANSWER_DONE;
	}

	Progress *progress = vmq_request_get_state(request, sizeof(Progress), clear_progress);

	if (progress->matches.n_groups > 0) {
		put_groups(answer, &progress->matches);
		return VMQ_ANSWER_MORE;
	}

	const Session *session =
		sessions_next_of(vmq_request_get(request, "client"), &progress->position);

	if (session == NULL)
		return VMQ_ANSWER_DONE;

	SessionInfo      info = session_inspect(session);
	const char      *prefix = publisher_get_prefix(info.owner.mount);
	g_autofree char *topic = g_strconcat(prefix != NULL ? prefix : "", given, NULL);

	put_publisher(answer, &info, topic);
	if (vmq_topic_is_valid(vmq_bytes(topic))) /* it may be too long now */
		router_match(core.router, vmq_bytes(topic), 0, &progress->matches);
	return VMQ_ANSWER_MORE;
}

static const VmqArgument arguments[] = {
	{.name = "topic",
         .value = "TOPIC",
         .is_first = true,
         .is_required = true,
         .help = "the topic of a message"},
	{.name = "client", .value = "ID", .is_required = true, .help = "the client identifier"},
	{.name = "user",
         .value = "NAME",
         .help = "check it as this user, without its session; \"\" for none"},
	{.name = NULL},
};

const VmqCommand publisher_commands[] = {
	{.name = "may-publish",
         .help = "tells whether a client may publish to a topic",
         .arguments = arguments,
         .flags = VMQ_COMMAND_EACH_WORKER,
         .run = run_may_publish},
	{.name = NULL},
};

/* ---- asking all nodes ---- */

struct PublisherAsk {
	Survey   *survey;
	Publisher publisher;
};

static const char *
get_text(JsonObject *line, const char *key)
{
	return json_object_get_string_member_with_default(line, key, NULL);
}

static void
set_text(char **text, JsonObject *line, const char *key)
{
	g_free(*text);
	*text = g_strdup(get_text(line, key));
}

/* Of several sessions, one with a connection counts. */
static void
take_publisher(Publisher *publisher, JsonObject *line)
{
	PublisherState state = json_object_get_boolean_member_with_default(line, "connected", FALSE)
	                               ? PUBLISHER_CONNECTED
	                               : PUBLISHER_AWAY;

	publisher->n_found++;
	if (state <= publisher->state)
		return;
	publisher->state = state;
	set_text(&publisher->node, line, "node");
	set_text(&publisher->mount, line, "mount_point");
	set_text(&publisher->refusal, line, "why");
	publisher->is_unasked =
		json_object_get_boolean_member_with_default(line, "service_decides", FALSE);
	set_text(&publisher->hold, line, "hold_text");
	g_hash_table_remove_all(publisher->groups);
}

static void
on_line(JsonObject *line, void *data)
{
	Publisher  *publisher = data;
	const char *name = get_text(line, "node"), *error = get_text(line, "error");

	if (g_strcmp0(get_text(line, "type"), "publisher") == 0)
		take_publisher(publisher, line);
	else if (get_text(line, "group") != NULL && g_strcmp0(name, publisher->node) == 0)
		g_hash_table_add(publisher->groups, g_strdup(get_text(line, "group")));
	else if (error != NULL && publisher->trouble == NULL)
		publisher->trouble = g_strdup_printf("%s: %s", name != NULL ? name : "-", error);
}

PublisherAsk *
publisher_ask(const char *client_id, const char *topic)
{
	PublisherAsk *asking = g_new0(PublisherAsk, 1);

	asking->publisher.groups = g_hash_table_new_full(vmq_str_hash, g_str_equal, g_free, NULL);
	asking->survey = survey_new(0, "may-publish", "client", client_id, "topic", topic, NULL);
	survey_set_callbacks(asking->survey, on_line, NULL, &asking->publisher);
	return asking;
}

const Publisher *
publisher_get(const PublisherAsk *asking)
{
	return survey_get_lines(asking->survey) != NULL ? &asking->publisher : NULL;
}

void
publisher_ask_free(PublisherAsk *asking)
{
	if (asking == NULL)
		return;
	survey_free(asking->survey);
	g_free(asking->publisher.node);
	g_free(asking->publisher.mount);
	g_free(asking->publisher.refusal);
	g_free(asking->publisher.hold);
	g_free(asking->publisher.trouble);
	g_hash_table_unref(asking->publisher.groups);
	g_free(asking);
}
