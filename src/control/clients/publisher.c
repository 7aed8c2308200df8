/* SPDX-License-Identifier: Apache-2.0 */
/* publisher.c - the first half of the way of a message: may this client publish it, and where? */
#include "control/clients/publisher.h"

#include "core/common/core.h"
#include "core/common/hold.h"
#include "route/router.h"
#include "session/delayed/prefix.h"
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

void
publisher_put_decision(VmqAnswer *answer, const Prediction *prediction)
{
	vmq_answer_switch(answer, "allowed", prediction->refusal == NULL);
	vmq_answer_text(answer, "why", prediction->refusal);
	if (prediction->needs_service) {
		vmq_answer_switch(answer, "service_decides", true);
		vmq_answer_text(answer, "service", vmq_rights_service_get_name());
	}
}

void
publisher_put_remarks(VmqAnswer *answer, const Prediction *prediction)
{
	vmq_answer_text(answer, "login_refused", prediction->login_refusal);
	vmq_answer_text(answer, "unchecked", prediction->unchecked);
	vmq_answer_text(answer, "restriction", prediction->restriction);
	vmq_answer_text(answer, "refused_qos", prediction->refused_qos);
	vmq_answer_text(answer, "unasked_qos", prediction->unasked_qos);
	if (prediction->may_be_mounted)
		vmq_answer_switch(answer, "may_be_mounted", true);
	if (prediction->may_be_banned)
		vmq_answer_switch(answer, "may_be_banned", true);
}

/* `topic` is `given` with the mount point. */
static void
put_publisher(VmqAnswer *answer, const Session *session, const char *given, const char *topic)
{
	SessionInfo info = session_inspect(session);
	Prediction  prediction = prediction_for_session(session, VMQ_ACCESS_PUBLISH, given);

	vmq_answer_line(answer, "publisher");
	vmq_answer_text(answer, "client", info.owner.client_id);
	vmq_answer_text(answer, "mount_point", publisher_get_prefix(info.owner.mount));
	if (session_kind_rules[info.kind].is_inside)
		vmq_answer_switch(answer, "inside", true);
	vmq_answer_switch(answer, "connected", info.client != NULL);
	vmq_answer_text(answer, "topic", topic);
	publisher_put_decision(answer, &prediction);
	vmq_answer_text(answer, "hold_text", hold_explain());
	vmq_answer_text(answer, "session_user", info.owner.username);
	publisher_put_remarks(answer, &prediction);
}

/* For a client that has gone, such as mosquitto_pub. */
static void
put_absent(const VmqRequest *request, VmqAnswer *answer, const char *user)
{
	const char *id = vmq_request_get(request, "client"),
		   *topic = vmq_request_get(request, "topic");
	Prediction prediction =
		prediction_for_names(id, *user != '\0' ? user : NULL, VMQ_ACCESS_PUBLISH, topic);

	vmq_answer_line(answer, "publisher");
	vmq_answer_text(answer, "client", id);
	vmq_answer_text(answer, "user", user);
	vmq_answer_text(answer, "topic", delayed_skip_prefix(topic));
	publisher_put_decision(answer, &prediction);
	publisher_put_remarks(answer, &prediction);
}

/* The steps for looking at a group. */
#define STEPS_PER_GROUP 2

typedef struct {
	uint64_t position; /* of sessions_next_of() */
	Matches  matches;  /* with the groups that are still to be listed */
} Progress;

/* These groups do not let the message go to other nodes. */
static void
put_groups(VmqAnswer *answer, Matches *matches)
{
	for (; matches->n_groups > 0 && !vmq_answer_is_full(answer);
	     vmq_answer_charge(answer, STEPS_PER_GROUP)) {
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
	g_autofree char *topic =
		g_strconcat(prefix != NULL ? prefix : "", delayed_skip_prefix(given), NULL);

	put_publisher(answer, session, given, topic);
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
	Survey   *survey_of_names; /* asks with a user, in case there is no session; may be NULL */
	Publisher publisher;
};

/* Of several sessions, one with a connection counts. */
static void
take_publisher(Publisher *publisher, PublisherState state, JsonObject *line)
{
	if (state <= publisher->state)
		return;
	g_clear_pointer(&publisher->line, json_object_unref);
	publisher->line = json_object_ref(line);
	publisher->state = state;
	publisher->node = line_optional(line, "node");
	publisher->mount = line_optional(line, "mount_point");
	publisher->user = line_optional(line, "session_user");
	publisher->hold = line_optional(line, "hold_text");
	publisher->prediction = (Prediction){.refusal = line_optional(line, "why"),
	                                     .restriction = line_optional(line, "restriction"),
	                                     .login_refusal = line_optional(line, "login_refused"),
	                                     .unchecked = line_optional(line, "unchecked"),
	                                     .refused_qos = line_optional(line, "refused_qos"),
	                                     .unasked_qos = line_optional(line, "unasked_qos"),
	                                     .needs_service = line_switch(line, "service_decides"),
	                                     .may_be_mounted = line_switch(line, "may_be_mounted"),
	                                     .may_be_banned = line_switch(line, "may_be_banned")};
	g_hash_table_remove_all(publisher->groups);
}

/* A client without a session may connect to any node, except to a stand-in, whose name has a "~". */
static void
on_line_of_names(JsonObject *line, void *data)
{
	Publisher *publisher = data;

	if (!line_is(line, "publisher") || strchr(line_text(line, "node"), '~') != NULL)
		return;
	json_object_remove_member(line, "node");
	take_publisher(publisher, PUBLISHER_NAMED, line);
	if (publisher->state == PUBLISHER_NAMED && !json_object_equal(line, publisher->line))
		publisher->prediction =
			(Prediction){.unchecked = "which node it uses, as their listeners, users, "
		                                  "rights or limits differ",
		                     .may_be_mounted = publisher->prediction.may_be_mounted ||
		                                       line_switch(line, "may_be_mounted")};
}

static void
on_line(JsonObject *line, void *data)
{
	Publisher  *publisher = data;
	const char *name = line_optional(line, "node"), *error = line_optional(line, "error");

	if (line_is(line, "publisher")) {
		publisher->n_found++;
		take_publisher(publisher,
		               line_switch(line, "connected") ? PUBLISHER_CONNECTED
		                                              : PUBLISHER_AWAY,
		               line);
	} else if (line_optional(line, "group") != NULL && g_strcmp0(name, publisher->node) == 0) {
		g_hash_table_add(publisher->groups, g_strdup(line_optional(line, "group")));
	} else if (error != NULL && publisher->trouble == NULL) {
		publisher->trouble = g_strdup_printf("%s: %s", name != NULL ? name : "-", error);
	}
}

PublisherAsk *
publisher_ask(const char *client_id, const char *user, const char *topic)
{
	PublisherAsk *asking = g_new0(PublisherAsk, 1);

	asking->publisher.groups = g_hash_table_new_full(vmq_str_hash, g_str_equal, g_free, NULL);
	asking->survey = survey_new(0, "may-publish", "client", client_id, "topic", topic, NULL);
	survey_set_callbacks(asking->survey, on_line, NULL, &asking->publisher);
	if (user == NULL)
		return asking;
	asking->survey_of_names = survey_new(0, "may-publish", "client", client_id, "topic", topic,
	                                     "user", user, NULL);
	survey_set_callbacks(asking->survey_of_names, on_line_of_names, NULL, &asking->publisher);
	return asking;
}

const Publisher *
publisher_get(const PublisherAsk *asking)
{
	if (survey_get_lines(asking->survey) == NULL ||
	    (asking->survey_of_names != NULL && survey_get_lines(asking->survey_of_names) == NULL))
		return NULL;
	return &asking->publisher;
}

void
publisher_ask_free(PublisherAsk *asking)
{
	if (asking == NULL)
		return;
	survey_free(asking->survey);
	survey_free(asking->survey_of_names);
	g_clear_pointer(&asking->publisher.line, json_object_unref);
	g_free(asking->publisher.trouble);
	g_hash_table_unref(asking->publisher.groups);
	g_free(asking);
}
