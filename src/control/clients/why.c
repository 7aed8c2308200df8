/* SPDX-License-Identifier: Apache-2.0 */
/*
 * why.c - would a client get a message, and if not, why?
 *
 * The checks are those that a message goes through, in the same order. Each is a line of the answer, and
 * the last line is the result. It is "good" only if the client gets every such message, and "maybe"
 * if that depends on something that the operator has not said, that the broker cannot check
 * (net/prediction.h), or on the turns of a shared group.
 * A client may have any number of subscriptions, so they are compared with the topic in parts.
 * An export gets its messages from a tap (core/plugins/tap.h), so its filters take the place of subscriptions.
 */
#include "control/clients/why.h"

#include "control/clients/publisher.h"
#include "control/clients/similar.h"
#include "control/common/commands.h"
#include "control/messages/messages.h"
#include "core/common/client.h"
#include "core/common/core.h"
#include "core/common/hold.h"
#include "core/common/hooks.h"
#include "core/plugins/access.h"
#include "core/plugins/tap.h"
#include "net/listener/bans.h"
#include "net/listener/mount.h"
#include "route/dispatch.h"
#include "route/router.h"
#include "session/delayed/prefix.h"
#include "session/inspect.h"
#include "session/limits/waiting.h"
#include "session/rights/rights.h"

#include <internal/compose.h>
#include <internal/control.h>
#include <internal/service_name.h>
#include <vibemq/loop.h>

#include <string.h>

/* The steps for comparing a subscription with the topic. */
#define STEPS_PER_FILTER 20

/* In place of a QoS: the operator has named none. */
#define ANY_QOS 3

typedef enum { GRADE_BAD, GRADE_MAYBE, GRADE_GOOD } Grade;

/* What happens to a message. The text follows "a message would be", and is static. */
typedef struct {
	Grade       grade;
	const char *text;
} Outcome;

/* What is asked about a session of the client. */
typedef struct {
	const VmqRequest *request;
	const Publisher  *publisher; /* NULL: the operator has named none */
	uint8_t           published_qos;
	bool              may_be_mounted; /* the publisher's listener may change the topic */
	uint64_t          position;      /* of this session, as for sessions_next_of() */
	bool              has_receivers; /* a session was found */
	Grade             best;          /* of their results */

	VmqAddr session;
	char   *topic;   /* as the broker sees it, with a mount point */
	char   *filter;  /* the last one that was compared; NULL: none */
	Outcome arrival; /* whether the message comes as far as the subscriptions */

	/* Among the client's subscriptions: */
	Outcome choice;  /* of the best one that matches; without a text: none does */
	uint8_t qos;     /* the highest of those that are as good */
	char   *similar; /* a filter that the topic would match but for a slip; NULL: none */
	char   *wild;    /* one that would match if the topic did not begin with $ */
} Question;

static void put_check(VmqAnswer *answer, const char *check, Grade grade, const char *format, ...)
	G_GNUC_PRINTF(4, 5);

static void
put_check(VmqAnswer *answer, const char *check, Grade grade, const char *format, ...)
{
	static const char *const names[] = {"bad", "maybe", "good"};

	g_autofree char *detail = NULL;
	va_list          arguments;

	va_start(arguments, format);
	detail = g_strdup_vprintf(format, arguments);
	va_end(arguments);
	vmq_answer_line(answer, "check");
	vmq_answer_text(answer, "check", check);
	vmq_answer_text(answer, "result", names[grade]);
	vmq_answer_text(answer, "detail", detail);
}

/* The first of the worst outcomes counts. */
static void
worsen(Outcome *outcome, Grade grade, const char *text)
{
	if (grade < outcome->grade)
		*outcome = (Outcome){grade, text};
}

static const char *
get_argument(const Question *question, const char *name)
{
	return vmq_request_get(question->request, name);
}

/* A delayed message is checked and routed with the topic behind its prefix. */
static const char *
get_topic(const Question *question)
{
	return delayed_skip_prefix(get_argument(question, "topic"));
}

/* ---- the publisher ---- */

static void
leave_to_service(Question *question, VmqAnswer *answer)
{
	put_check(answer, "publisher", GRADE_MAYBE,
	          "%s decides whether it may publish to %s, and is asked when it does",
	          vmq_rights_service_get_name(), question->topic);
	worsen(&question->arrival, GRADE_MAYBE,
	       service_name_insert("delivered only if ", " allows it"));
}

/* Reports that the publisher's message is refused, or may be. Does nothing if `why` is NULL. */
static void
put_obstacle(Question *question, VmqAnswer *answer, Grade grade, const char *what, const char *why)
{
	if (why == NULL)
		return;
	put_check(answer, "publisher", grade, "%s: %s", what, why);
	worsen(&question->arrival, grade,
	       grade == GRADE_BAD ? "refused: the publisher may not send it"
	                          : "delivered only if the publisher may send it");
}

/* Checks the limits and plugins that apply to every client. They do not apply to the broker itself. */
static void
check_any_publisher(Question *question, VmqAnswer *answer)
{
	VmqDraft    draft = {.topic = vmq_bytes(get_topic(question)),
	                     .qos = question->published_qos != ANY_QOS ? question->published_qos : 0};
	const char *limit = vmq_compose_check(&draft);

	if (topic_is_sys(draft.topic))
		return;
	if (limit != NULL)
		put_obstacle(question, answer, GRADE_MAYBE, limit, "name the publisher (--from)");
	put_obstacle(question, answer, GRADE_MAYBE, "not checked",
	             prediction_name_hooks(VMQ_ACCESS_PUBLISH));
	if (question->published_qos != 0)
		put_obstacle(question, answer, GRADE_MAYBE, "not checked",
		             prediction_name_shortage());
}

/* Such as mosquitto_pub, which has gone when the operator asks. */
static void
check_unknown_publisher(Question *question, VmqAnswer *answer)
{
	const char *trouble = question->publisher->trouble;
	const Ban  *ban = bans_get(bans_find(BAN_CLIENT, get_argument(question, "from"), NULL));

	if (ban != NULL && ban->mount == NULL) {
		put_obstacle(question, answer, GRADE_BAD, "cannot connect",
		             "its client identifier is banned");
		return;
	}
	for (unsigned i = 0; access_get_listener(i) != NULL; i++)
		question->may_be_mounted |= access_get_listener(i)->mount != NULL;
	if (trouble != NULL)
		put_obstacle(question, answer, GRADE_MAYBE, "not found, but one node may have it",
		             trouble);
	else
		put_obstacle(question, answer, GRADE_MAYBE, "not connected, and has no session",
		             "name its user (--user) to have its rights checked");
}

/* Whether a list of a Prediction has the QoS in question, or all three if the operator has named none. */
static bool
covers_qos(const Question *question, const char *list)
{
	static const char *const asked[] = {"0", "1", "2", [ANY_QOS] = "0,1,2"};

	return list != NULL && strstr(list, asked[question->published_qos]) != NULL;
}

static void
check_rights(Question *question, VmqAnswer *answer)
{
	const Publisher  *publisher = question->publisher;
	const Prediction *prediction = &publisher->prediction;
	Grade             of_refusal = prediction->unchecked != NULL ? GRADE_MAYBE : GRADE_BAD;
	bool              is_named = publisher->state == PUBLISHER_NAMED;
	bool              is_any_qos = question->published_qos == ANY_QOS;
	g_autofree char  *may_not = g_strconcat("may not publish to ", question->topic, NULL);

	if (covers_qos(question, prediction->refused_qos))
		put_obstacle(question, answer, of_refusal, "may not use that QoS",
		             prediction->restriction);
	else if (prediction->needs_service || covers_qos(question, prediction->unasked_qos))
		leave_to_service(question, answer);
	else if (prediction->refusal != NULL)
		put_obstacle(question, answer, of_refusal, may_not, prediction->refusal);
	else if (is_any_qos && prediction->refused_qos != NULL)
		put_obstacle(question, answer, GRADE_MAYBE, "may not use every QoS",
		             prediction->restriction);
	else if (prediction->login_refusal == NULL)
		put_check(answer, "publisher", GRADE_GOOD, "%s%s%s, %s may publish to %s%s",
		          is_named                                  ? "not connected"
		          : publisher->state == PUBLISHER_CONNECTED ? "connected"
		                                                    : "has a session",
		          publisher->node != NULL ? " at " : "",
		          publisher->node != NULL ? publisher->node : "", is_named ? "but" : "and",
		          question->topic,
		          is_any_qos && prediction->unasked_qos != NULL
		                  ? " with the QoS that it has used"
		                  : "");
	if (prediction->refused_qos == NULL)
		put_obstacle(question, answer, GRADE_GOOD, "the message must not be retained",
		             prediction->restriction);
}

static void
check_publisher(Question *question, VmqAnswer *answer)
{
	const Publisher  *publisher = question->publisher;
	const Prediction *prediction = &publisher->prediction;
	const char       *user = get_argument(question, "user");
	bool              has_session = publisher->state >= PUBLISHER_AWAY;

	/* If it was only assumed to be anonymous, a refused login says nothing about the real client. */
	if (!has_session && (publisher->state == PUBLISHER_UNKNOWN || publisher->trouble != NULL ||
	                     (user == NULL && prediction->login_refusal != NULL))) {
		check_unknown_publisher(question, answer);
		return;
	}
	put_obstacle(question, answer, GRADE_BAD, "cannot connect", prediction->login_refusal);
	check_rights(question, answer);
	question->may_be_mounted = prediction->may_be_mounted;
	put_obstacle(question, answer, GRADE_MAYBE, "not checked", prediction->unchecked);
	if (prediction->may_be_banned)
		put_obstacle(question, answer, GRADE_MAYBE, "not checked",
		             "its address, although some addresses are banned");
	if (has_session && user != NULL &&
	    !g_str_equal(user, publisher->user != NULL ? publisher->user : ""))
		put_obstacle(question, answer, GRADE_MAYBE, "not checked",
		             "that user, as the client's session has another one");
	if (publisher->n_found > 1) {
		put_check(answer, "publisher", GRADE_MAYBE,
		          "%u clients have this identifier, and only one of them was checked",
		          publisher->n_found);
		worsen(&question->arrival, GRADE_MAYBE, "delivered if that is the right publisher");
	}
}

/* `text` is NULL if the node holds nothing back. */
static void
check_hold(Question *question, VmqAnswer *answer, const char *node, const char *text)
{
	if (text == NULL)
		return;
	put_check(answer, "node", GRADE_BAD, "%s: %s", node != NULL ? node : "the broker", text);
	worsen(&question->arrival, GRADE_BAD, "held back or refused while that node is on hold");
}

/* A partial hold does not concern a client whose session is here. */
static void
check_own_hold(Question *question, VmqAnswer *answer)
{
	const char *text;

	hold_get(&text);
	if (text != NULL && hold_explain() == NULL)
		put_check(answer, "cluster", GRADE_MAYBE, "%s", text);
	else
		check_hold(question, answer, core.node_id, text);
}

/* `prefix` is that of the receiver. */
static void
check_mount_point(Question *question, VmqAnswer *answer, const char *prefix)
{
	const char *given = get_topic(question);

	if (question->publisher == NULL && topic_is_sys(vmq_bytes(given))) {
		put_check(answer, "mount point", GRADE_BAD,
		          "the client only sees topics below %s, and $SYS is not among them",
		          prefix);
		worsen(&question->arrival, GRADE_BAD, "out of sight of this client");
	} else if (question->publisher == NULL) {
		put_check(answer, "mount point", GRADE_GOOD,
		          "the client only sees topics below %s, so this is %s for publishers at "
		          "other "
		          "listeners%s",
		          prefix, question->topic,
		          g_str_has_prefix(given, prefix) ? "; name the topic without the mount "
		                                            "point, or a publisher (--from)"
		                                          : "");
	} else if (g_str_has_prefix(question->topic, prefix) &&
	           strlen(question->topic) > strlen(prefix)) {
		put_check(answer, "mount point", GRADE_GOOD, "the client sees %s as %s",
		          question->topic, question->topic + strlen(prefix));
	} else {
		put_check(answer, "mount point", GRADE_BAD,
		          "the client only sees topics below %s, but the message has the topic %s",
		          prefix, question->topic);
		worsen(&question->arrival, GRADE_BAD, "out of sight of this client");
	}
}

/* ---- subscriptions ---- */

/* The order in which members are chosen is that of route/choice.c. */
static Outcome
choose_member(const Question *question, const char *group, bool is_connected)
{
	const Publisher *publisher = question->publisher;
	VmqMembers       here = router_count_members(core.router, group);
	uint64_t         n_elsewhere = router_count_connected_elsewhere(core.router, group);
	GroupStrategy    strategy = limits_get_group_strategy(core_limits(), group);
	bool             is_placed = publisher != NULL && publisher->state == PUBLISHER_CONNECTED;
	bool             is_remote = is_placed && g_strcmp0(publisher->node, core.node_id) != 0;

	if (!is_connected && here.n_connected + n_elsewhere > 0)
		return (Outcome){GRADE_BAD, "given to a member of the group that is connected"};
	if (!is_connected)
		return (Outcome){GRADE_MAYBE,
		                 "kept for the group, and given to one of its members"};
	if (strategy != GROUP_PREFER_LOCAL && here.n_connected + n_elsewhere > 1)
		return (Outcome){
			GRADE_MAYBE,
			strategy == GROUP_BY_TOPIC
				? "given to the member that the group has chosen for this topic"
			: strategy == GROUP_BY_PUBLISHER
				? "given to the member that the group has chosen for its publisher"
				: "given to the members of the group in turn"};
	if (is_remote && g_hash_table_contains(publisher->groups, group))
		return (Outcome){GRADE_BAD,
		                 "given to a member of the group on the publisher's node, "
		                 "which prefers its own members"};
	if (!is_placed && n_elsewhere > 0)
		return (Outcome){GRADE_MAYBE,
		                 "given to another member of the group if it is published on that "
		                 "member's node; name the publisher (--from)"};
	if (here.n_connected > 1 || (is_remote && n_elsewhere > 0))
		return (Outcome){GRADE_MAYBE, "given to the members of the group in turn"};
	return (Outcome){GRADE_GOOD, "given to this member of the group"};
}

/* The group's queue is on another worker, so only its length is known here. */
static void
check_group_queue(VmqAnswer *answer, const char *group, Outcome *choice)
{
	uint32_t n =
		dispatch_take_census(core.router, router_find_group(core.router, group)).n_jobs;

	if (n == 0)
		return;
	put_check(answer, "group", GRADE_MAYBE,
	          "%u messages wait for a member on this node; \"queues\" tells how full that "
	          "queue is",
	          n);
	worsen(choice, GRADE_MAYBE, "added to the queue of the group, if that has room");
}

static bool
is_own_message(const Question *question, const SessionInfo *info)
{
	return g_strcmp0(get_argument(question, "from"), info->owner.client_id) == 0 &&
	       g_strcmp0(question->publisher->mount, publisher_get_prefix(info->owner.mount)) == 0;
}

static void
note_near_miss(Question *question, const char *filter, const char *whole)
{
	/* A wildcard at the first level does not match $ [MQTT-4.7.2-1]. */
	if (question->wild == NULL && *question->topic == '$' && strchr("+#", *filter) != NULL &&
	    vmq_filter_matches(filter, vmq_bytes(question->topic + strspn(question->topic, "$"))))
		question->wild = g_strdup(whole);
	if (question->similar == NULL && similar_matches(filter, question->topic))
		question->similar = g_strdup(whole);
}

static void
check_filter(Question *question, VmqAnswer *answer, const SessionInfo *info,
             const SubscribeRequest *subscription)
{
	size_t      group_size;
	const char *filter = vmq_filter_strip_share(subscription->filter, &group_size);
	bool        is_no_local = subscription->flags & VMQ_GRANT_NO_LOCAL;
	Outcome     choice = {GRADE_GOOD, "given to this client"};

	if (!vmq_filter_matches(filter, vmq_bytes(question->topic))) {
		note_near_miss(question, filter, subscription->filter);
		return;
	}
	if (group_size > 0)
		choice = choose_member(question, subscription->filter, info->client != NULL);
	else if (is_no_local && is_own_message(question, info))
		choice = (Outcome){GRADE_BAD, "left out: the client has asked for No Local"};
	put_check(answer, "subscription", choice.grade, "%s, with QoS %u%s%s%s",
	          subscription->filter, subscription->qos, group_size > 0 ? "; a message is " : "",
	          group_size > 0 ? choice.text : "",
	          is_no_local ? "; not for its own messages" : "");
	if (group_size > 0)
		check_group_queue(answer, subscription->filter, &choice);
	if (question->choice.text == NULL || choice.grade > question->choice.grade) {
		question->choice = choice;
		question->qos = subscription->qos;
	} else if (choice.grade == question->choice.grade) {
		question->qos = MAX(question->qos, subscription->qos);
	}
}

/* Returns whether all subscriptions have been compared. */
static bool
check_filters(Question *question, VmqAnswer *answer, const Session *session)
{
	SessionInfo      info = session_inspect(session);
	SubscribeRequest subscription;

	for (; !vmq_answer_is_full(answer); vmq_answer_charge(answer, STEPS_PER_FILTER)) {
		if (!session_next_filter(session, question->filter, &subscription))
			return true;
		g_free(question->filter);
		question->filter = g_strdup(subscription.filter);
		check_filter(question, answer, &info, &subscription);
	}
	return false;
}

static void
check_access(VmqAnswer *answer, const Session *session, const char *topic)
{
	SessionInfo info = session_inspect(session);
	VmqBytes    seen = vmq_bytes(topic);

	if (info.client == NULL || !mount_strip(publisher_get_prefix(info.owner.mount), &seen) ||
	    !vmq_filter_is_valid((const char *) seen.data))
		return;

	Prediction prediction =
		prediction_for_session(session, VMQ_ACCESS_SUBSCRIBE, (const char *) seen.data);

	if (prediction.refusal != NULL)
		put_check(answer, "access", GRADE_BAD,
		          "the client is not allowed to subscribe to this topic: %s",
		          prediction.refusal);
	else if (prediction.needs_service)
		put_check(answer, "access", GRADE_MAYBE,
		          "%s decides to which filters the client may subscribe",
		          vmq_rights_service_get_name());
}

static void
explain_no_match(const Question *question, VmqAnswer *answer, const SessionInfo *info)
{
	if (question->wild != NULL)
		put_check(answer, "subscription", GRADE_BAD,
		          "%s does not match: a wildcard at the first level leaves out topics that "
		          "begin with $; subscribe to %.*s/#",
		          question->wild, (int) strcspn(question->topic, "/"), question->topic);
	else if (question->similar != NULL)
		put_check(answer, "subscription", GRADE_BAD, "none matches, but %s is similar",
		          question->similar);
	else
		put_check(answer, "subscription", GRADE_BAD, "none of %u matches", info->n_filters);
}

/* ---- the client ---- */

static void
check_connection(VmqAnswer *answer, const SessionInfo *info)
{
	if (info->client != NULL)
		put_check(answer, "connection", GRADE_GOOD, "from %s", info->client->address);
	else
		put_check(answer, "connection", GRADE_BAD,
		          "not connected since %" G_GINT64_FORMAT " s; its session is kept",
		          info->away_ms / 1000);
}

/* A queued message reaches an offline client only after another login. */
static void
check_return(VmqAnswer *answer, const Session *session, Outcome *outcome)
{
	Prediction login = prediction_for_session(session, VMQ_ACCESS_SUBSCRIBE, NULL);

	if (login.login_refusal != NULL) {
		put_check(answer, "login", GRADE_BAD, "the client cannot connect: %s",
		          login.login_refusal);
		worsen(outcome, GRADE_MAYBE, "queued, but the client cannot connect now");
	} else if (login.unchecked != NULL) {
		put_check(answer, "login", GRADE_MAYBE, "not checked: %s", login.unchecked);
		worsen(outcome, GRADE_MAYBE,
		       "queued until the client connects, and sent if it may read it then");
	}
}

static void
check_drops(const Question *question, VmqAnswer *answer, const Session *session)
{
	const SessionDrop *drop;
	const char        *said = NULL;

	for (unsigned i = 0; (drop = session_get_drop(session, i)) != NULL; i++) {
		if (strncmp(drop->topic, question->topic, sizeof(drop->topic) - 1) != 0 ||
		    g_strcmp0(drop->why, said) == 0)
			continue;
		said = drop->why;
		put_check(answer, "earlier", GRADE_BAD,
		          "a message was dropped %" G_GINT64_FORMAT " s ago: %s",
		          (vmq_now_ms() - drop->at_ms) / 1000, drop->why);
	}
}

static Outcome
check_queue(VmqAnswer *answer, const Session *session, const SessionInfo *info)
{
	const char *limit = session_get_exceeded_limit(session);
	const char *window_limit = session_get_window_limit(session);
	const char *obstacle = waiting_inspect(session).obstacle;

	if (obstacle != NULL)
		put_check(answer, "segment", GRADE_BAD, "the queue is stuck: %s", obstacle);
	if (window_limit != NULL)
		put_check(answer, "window", limit != NULL ? GRADE_BAD : GRADE_MAYBE,
		          "full: %u messages are not acknowledged (%s), so the queue grows",
		          info->n_in_flight, window_limit);
	if (limit != NULL) {
		put_check(answer, "queue", GRADE_BAD, "full: %u messages wait (%s)", info->n_queued,
		          limit);
		return session_limits(session)->drop_policy == DROP_OLDEST
		               ? (Outcome){GRADE_GOOD, "queued, and the oldest one is lost"}
		               : (Outcome){GRADE_BAD, "lost: the queue is full"};
	}
	put_check(answer, "queue", GRADE_GOOD,
	          "%u messages wait (%s: %u), and %u are not acknowledged", info->n_queued,
	          CLIENT_LIMIT_NAME(session_limits(session), max_queued_messages),
	          session_get_max_queued(session), info->n_in_flight);
	if (obstacle != NULL)
		return (Outcome){GRADE_MAYBE, "queued until that segment can be read"};
	return (Outcome){GRADE_GOOD, info->client == NULL
	                                     ? "queued until the client connects"
	                                     : "queued until the client has acknowledged others"};
}

/* What the session does with a message that it is given now. */
static Outcome
decide(const Question *question, VmqAnswer *answer, const Session *session, const SessionInfo *info)
{
	uint8_t qos = MIN(question->qos, question->published_qos);
	bool    is_away = info->client == NULL;
	bool    loses_qos0 = is_away ? !core_limits()->queue_qos0
	                             : !info->is_reading && !session_can_defer(session);
	bool    is_full = session_get_window_limit(session) != NULL;

	if (!is_away && !prediction_fits(info->client, question->topic))
		return (Outcome){GRADE_BAD,
		                 "lost: its topic exceeds the client's Maximum Packet Size"};
	if (qos == 0 && loses_qos0)
		return (Outcome){
			GRADE_BAD,
			is_away ? "lost: messages with QoS 0 are not kept for a client that is "
				  "away"
				: "lost: the client is too far behind, and the QoS is 0"};
	if (!is_away && !info->is_reading && qos == 0)
		return (Outcome){GRADE_GOOD, "sent after the messages that wait for the client"};
	if (!is_away && info->is_reading && info->n_queued == 0 && (qos == 0 || !is_full))
		return (Outcome){GRADE_GOOD, "sent at once"};

	Outcome outcome = check_queue(answer, session, info);

	if (question->published_qos == ANY_QOS && loses_qos0)
		worsen(&outcome, GRADE_MAYBE,
		       is_away ? "queued until the client connects, but lost if it is published "
		                 "with "
		                 "QoS 0"
		               : "queued until the client reads again, but lost if it is published "
		                 "with "
		                 "QoS 0");
	if (is_away)
		check_return(answer, session, &outcome);
	return outcome;
}

/* ---- exports ---- */

/* Only the export plugin knows the state of a target. Here it shows as messages that wait so long. */
#define SLOW_TARGET_S 3

static const Tap *
get_tap(uint64_t index)
{
	const GPtrArray *taps = taps_in_use;

	return taps != NULL && index < taps->len ? taps->pdata[index] : NULL;
}

/* Returns the first of the filters that matches the topic, or NULL. */
static const char *
find_match(const char *topic, char **filters)
{
	for (; filters != NULL && *filters != NULL; filters++)
		if (vmq_filter_matches(*filters, vmq_bytes(topic)))
			return *filters;
	return NULL;
}

static Outcome
check_export(const char *topic, VmqAnswer *answer, const Session *session, const SessionInfo *info)
{
	const char *id = info->owner.client_id;
	const Tap  *tap = get_tap(0);

	for (uint64_t i = 1; tap != NULL && !g_str_equal(tap->topic, id); i++)
		tap = get_tap(i);

	const char *filter = tap != NULL ? find_match(topic, tap->filters) : NULL;
	const char *excluded = filter != NULL ? find_match(topic, tap->excluded) : NULL;

	if (tap == NULL)
		put_check(answer, "export", GRADE_BAD, "%s is not configured on this node", id);
	else if (filter == NULL)
		put_check(answer, "export", GRADE_BAD, "no filter of %s matches%s", id,
		          *topic == '$' ? "; a wildcard at the first level does not match $" : "");
	else if (excluded != NULL)
		put_check(answer, "export", GRADE_BAD, "%s excludes %s", id, excluded);
	else
		put_check(answer, "export", GRADE_GOOD, "%s takes %s", id, filter);
	if (filter == NULL || excluded != NULL)
		return (Outcome){GRADE_BAD, "of no interest to this export"};

	Outcome outcome = check_queue(answer, session, info);

	if (outcome.grade == GRADE_GOOD && session_get_exceeded_limit(session) == NULL)
		outcome.text = "queued for the export";

	int64_t waited_s = waiting_inspect(session).oldest_s;

	if (waited_s >= SLOW_TARGET_S) {
		put_check(answer, "target", GRADE_MAYBE,
		          "a message has waited %d s for it; `vibemqctl exports %s` shows whether "
		          "it fails",
		          (int) waited_s, id + strlen(VMQ_TAP_PREFIX));
		worsen(&outcome, GRADE_MAYBE,
		       "queued for the export, whose target is slow or fails");
	}
	if (tap->has_query) {
		put_check(answer, "query", GRADE_MAYBE,
		          "it may skip the message; `vibemqctl export try %s --topic TOPIC "
		          "--payload PAYLOAD` shows what it does",
		          id + strlen(VMQ_TAP_PREFIX));
		worsen(&outcome, GRADE_MAYBE, "queued for the export, whose query may skip it");
	}
	return outcome;
}

/* ---- the result ---- */

static void
conclude(Question *question, VmqAnswer *answer, Session *session)
{
	SessionInfo info = session_inspect(session);
	Outcome     result = question->arrival;

	if (info.kind == SESSION_EXPORT) {
		Outcome own = check_export(question->topic, answer, session, &info);

		result = own.grade < result.grade || result.grade == GRADE_GOOD ? own : result;
	} else if (question->choice.text == NULL) {
		explain_no_match(question, answer, &info);
		check_access(answer, session, question->topic);
		worsen(&result, GRADE_BAD, "of no interest to this client");
	} else if (!rights_may_read(session, vmq_bytes(question->topic), true)) {
		if (rights_is_withdrawn(session, vmq_bytes(question->topic)))
			put_check(answer, "access", GRADE_BAD,
			          "%s has denied the subscription, and is asked "
			          "again about once a minute",
			          vmq_rights_service_get_name());
		worsen(&result, GRADE_BAD, "lost: the client is not allowed to read this topic");
	} else if (rights_awaits_service(session)) {
		put_check(answer, "access", GRADE_MAYBE,
		          "%s has not confirmed all subscriptions of the client yet",
		          vmq_rights_service_get_name());
		worsen(&result, GRADE_MAYBE, service_name_insert("queued until ", " has answered"));
		worsen(&result, question->choice.grade, question->choice.text);
	} else {
		Outcome own = decide(question, answer, session, &info);

		worsen(&result, question->choice.grade, question->choice.text);
		worsen(&result, own.grade, own.text);
		if (result.grade == GRADE_GOOD)
			result = own;
	}
	if (rights_holds_messages(session))
		put_check(answer, "access", GRADE_BAD,
		          "the client may read none of its subscriptions, so the messages that are "
		          "already queued wait until it may read one again");
	check_drops(question, answer, session);

	/* The topic makes no difference to a client without subscriptions. */
	bool depends =
		question->may_be_mounted && (info.kind == SESSION_EXPORT || info.n_filters > 0);

	result.grade = depends ? GRADE_MAYBE : result.grade;
	put_check(answer, "result", result.grade, "%sa message would be %s",
	          depends ? "if its publisher has no mount point, " : "", result.text);
	question->has_receivers = true;
	question->best = MAX(question->best, result.grade);
}

/* ---- the command ---- */

static void
free_texts(void *data)
{
	Question *question = data;

	g_clear_pointer(&question->topic, g_free);
	g_clear_pointer(&question->filter, g_free);
	g_clear_pointer(&question->similar, g_free);
	g_clear_pointer(&question->wild, g_free);
}

/* The topic is as the publisher writes it, or without one as the receiver sees it. */
static void
begin_session(Question *question, VmqAnswer *answer, const Session *session)
{
	SessionInfo info = session_inspect(session);
	const char *own = publisher_get_prefix(info.owner.mount);
	const char *prefix = question->publisher != NULL ? question->publisher->mount : own;

	free_texts(question);
	question->session = session_addr(session);
	question->topic = g_strconcat(prefix != NULL ? prefix : "", get_topic(question), NULL);
	question->arrival = (Outcome){GRADE_GOOD, "accepted"};
	question->choice = (Outcome){GRADE_BAD, NULL};
	if (question->publisher != NULL)
		check_publisher(question, answer);
	else
		check_any_publisher(question, answer);
	if (question->publisher != NULL && g_strcmp0(question->publisher->node, core.node_id) != 0)
		check_hold(question, answer, question->publisher->node, question->publisher->hold);
	check_own_hold(question, answer);
	if (own != NULL)
		check_mount_point(question, answer, own);
	if (info.kind != SESSION_EXPORT)
		check_connection(answer, &info);
}

/* Returns false if an argument is wrong. The answer then has the error. */
static bool
begin_question(Question *question, const VmqRequest *request, VmqAnswer *answer)
{
	const char *topic = vmq_request_get(request, "topic");
	int         qos = messages_read_qos(request, answer, ANY_QOS);

	*question = (Question){.request = request, .published_qos = (uint8_t) qos};
	if (qos < 0)
		return false;
	if (!vmq_topic_is_valid(vmq_bytes(topic)))
		vmq_answer_error(answer, "\"%s\" is not a topic name", topic);
	else if (get_argument(question, "user") != NULL && get_argument(question, "from") == NULL)
		vmq_answer_error(answer, "--user is the user of the publisher, so it needs --from");
	else if (get_argument(question, "to") == NULL &&
	         (get_tap(0) == NULL || get_argument(question, "check") != NULL))
		vmq_answer_error(answer, "why needs the argument to: the identifier of the client");
	return !answer->has_error;
}

/* Returns whether all nodes have answered. Control is the first worker to come here. */
static bool
find_publisher(Question *question)
{
	VmqRequest *request = (VmqRequest *) question->request;
	const char *from = get_argument(question, "from");

	if (from == NULL)
		return true;
	if (request->carried == NULL) {
		g_assert(vmq_worker_here() == 0);

		/* Without rights to check, a client whose user is not named is taken as anonymous. */
		const char *user =
			request_get_or(request, "user", hooks_has_authorize() ? NULL : "");
		PublisherAsk *asking = publisher_ask(from, user, get_argument(question, "topic"));

		request->carried = g_bytes_new_with_free_func(
			asking, 1, (GDestroyNotify) publisher_ask_free, asking);
	}
	question->publisher = publisher_get(g_bytes_get_data(request->carried, NULL));
	return question->publisher != NULL;
}

static VmqAnswerState
run_why(void *unused, const VmqRequest *request, VmqAnswer *answer,
        G_GNUC_UNUSED uint64_t *position)
{
	Question *question = vmq_request_get_state(request, sizeof(Question), free_texts);

	(void) unused;
	if (question->request == NULL && !begin_question(question, request, answer))
		return VMQ_ANSWER_DONE;
	if (!find_publisher(question))
		return VMQ_ANSWER_LATER;

	const char *to = vmq_request_get(request, "to");

	((VmqRequest *) request)->means_one =
		to != NULL && vmq_request_get(request, "from") == NULL;

	uint64_t next = question->position;
	Session    *session = to != NULL ? sessions_next_of(to, &next) : NULL;

	/* If no receiver is named, the position counts the taps. */
	for (const Tap *tap; to == NULL && session == NULL && (tap = get_tap(next++)) != NULL;)
		session = session_named(tap->topic, INSIDE_MOUNT);
	if (session == NULL) {
		if (question->has_receivers && question->best == GRADE_BAD &&
		    vmq_request_get(request, "check") != NULL)
			vmq_answer_error(answer, "the client would not get the message");
		return VMQ_ANSWER_DONE;
	}
	if (!vmq_addr_equal(question->session, session_addr(session)))
		begin_session(question, answer, session);
	if (session_inspect(session).kind == SESSION_EXPORT ||
	    check_filters(question, answer, session)) {
		conclude(question, answer, session);
		question->position = next;
	}
	return VMQ_ANSWER_MORE;
}

static const VmqArgument arguments[] = {
	{.name = "topic",
         .value = "TOPIC",
         .is_first = true,
         .is_required = true,
         .help = "the topic of a message"},
	{.name = "to", .value = "ID", .help = "the client, or $export/NAME; default: all exports"},
	{.name = "from", .value = "ID", .help = "the identifier of the publisher"},
	{.name = "user",
         .value = "NAME",
         .help = "the user of a publisher that is not connected; \"\" for none"},
	{.name = "qos", .value = "N", .help = "the QoS with which the message is published"},
	{.name = "check", .help = "fail if the result is bad"},
	{.name = NULL},
};

const VmqCommand why_commands[] = {
	{.name = "why",
         .help = "tells whether a client or an export would get a message, and why not",
         .arguments = arguments,
         .flags = VMQ_COMMAND_EACH_WORKER | VMQ_COMMAND_NEEDS_ALL_NODES,
         .run = run_why},
	{.name = NULL},
};
