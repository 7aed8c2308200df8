/* SPDX-License-Identifier: Apache-2.0 */
/*
 * why.c - would a client get a message, and if not, why?
 *
 * The checks are those that a message goes through, in the same order. Each is a line of the answer, and
 * the last line is the result. A client may have any number of subscriptions, so they are compared with the
 * topic in parts.
 */
#include "control/why.h"

#include "core/core.h"
#include "core/hooks.h"
#include "session/inspect.h"

#include <vibemq/loop.h>

#include <string.h>

/* The most subscriptions that are compared for one part: about a millisecond. */
#define COMPARE_AT_ONCE 100

/* Longer filters are not looked at for slips. */
#define MAX_SIMILAR 200

/* What is asked about a session of the client. */
typedef struct {
	uint64_t position; /* of this session, as for sessions_next_of() */
	VmqAddr  session;
	char    *topic;  /* with the mount point of the client */
	char    *filter; /* the last one that was compared; NULL: none */

	/* Among the client's subscriptions: */
	unsigned n_matching;
	uint8_t  qos;     /* the highest of those */
	char    *similar; /* a filter that the topic would match but for a slip; NULL: none */
} Question;

static void put_check(VmqAnswer *answer, const char *check, bool is_good, const char *format, ...)
	G_GNUC_PRINTF(4, 5);

static void
put_check(VmqAnswer *answer, const char *check, bool is_good, const char *format, ...)
{
	g_autofree char *detail = NULL;
	va_list          arguments;

	va_start(arguments, format);
	detail = g_strdup_vprintf(format, arguments);
	va_end(arguments);
	vmq_answer_line(answer, "check");
	vmq_answer_text(answer, "check", check);
	vmq_answer_text(answer, "result", is_good ? "good" : "bad");
	vmq_answer_text(answer, "detail", detail);
}

/* ---- subscriptions ---- */

static bool
matches(const char *filter, const char *topic)
{
	return vmq_filter_matches(filter, vmq_bytes(topic));
}

/* Levels of a topic that are longer are not looked at for slips, which would take long. */
#define MAX_LEVEL 64

/* A slip may add, leave out or replace one character of three, and so many at most. */
#define MAX_SLIP 2

/* Returns the level at *at, and moves on to the next one; NULL: there is none. */
static VmqBytes
take_level(const char **at)
{
	const char *end = strchrnul(*at, '/');
	VmqBytes    level = {(const uint8_t *) *at, (size_t) (end - *at)};

	*at = *end == '/' ? end + 1 : NULL;
	return level;
}

/* How many characters must be added, removed or replaced until one level is the other. */
static unsigned
count_changes(VmqBytes one, VmqBytes other)
{
	unsigned row[MAX_LEVEL + 1];

	if (MAX(one.size, other.size) > MAX_LEVEL)
		return UINT_MAX;
	for (unsigned k = 0; k <= other.size; k++)
		row[k] = k;
	for (unsigned i = 1; i <= one.size; i++) {
		unsigned before = row[0];

		row[0] = i;
		for (unsigned k = 1; k <= other.size; k++) {
			unsigned replaced = before + (one.data[i - 1] != other.data[k - 1]);

			before = row[k];
			row[k] = MIN(replaced, MIN(before, row[k - 1]) + 1);
		}
	}
	return row[other.size];
}

static bool
is_slip(VmqBytes one, VmqBytes other)
{
	return count_changes(one, other) <= MIN(MAX_SLIP, MIN(one.size, other.size) / 3);
}

/* Whether they would match if one level were written in another way. */
static bool
is_misspelt(const char *filter, const char *topic)
{
	unsigned n_slips = 0;

	while (filter != NULL && topic != NULL) {
		VmqBytes wanted = take_level(&filter), level = take_level(&topic);

		if (wanted.size == 1 && *wanted.data == '#')
			return n_slips > 0;
		if (wanted.size == 1 && *wanted.data == '+')
			continue;
		if (wanted.size == level.size && memcmp(wanted.data, level.data, level.size) == 0)
			continue;
		if (n_slips++ > 0 || !is_slip(wanted, level))
			return false;
	}
	return filter == topic && n_slips > 0;
}

/* Whether they match if one ignores case, a slash in front or at the end, and a slip in a level. */
static bool
is_similar(const char *filter, const char *topic)
{
	if (strlen(filter) > MAX_SIMILAR || strlen(topic) > MAX_SIMILAR || *topic == '$')
		return false;

	g_autofree char *wanted = g_ascii_strdown(filter, -1);
	g_autofree char *small = g_ascii_strdown(topic, -1);
	g_autofree char *with_slash = g_strconcat("/", small, NULL);
	g_autofree char *before_slash = g_strconcat(small, "/", NULL);

	return matches(wanted, small) || matches(wanted, with_slash) ||
	       matches(wanted, before_slash) || (*small == '/' && matches(wanted, small + 1)) ||
	       is_misspelt(wanted, small);
}

static void
check_filter(Question *question, VmqAnswer *answer, const SubscribeRequest *subscription)
{
	size_t      group_size;
	const char *filter = vmq_filter_strip_share(subscription->filter, &group_size);

	if (!matches(filter, question->topic)) {
		if (question->similar == NULL && is_similar(filter, question->topic))
			question->similar = g_strdup(subscription->filter);
		return;
	}
	question->n_matching++;
	question->qos = MAX(question->qos, subscription->qos);
	put_check(answer, "subscription", true, "%s, with QoS %u%s%s", subscription->filter,
	          subscription->qos,
	          group_size > 0 ? "; one member of the group gets each message" : "",
	          subscription->flags & VMQ_GRANT_NO_LOCAL ? "; not for its own messages" : "");
}

/* Returns whether all subscriptions have been compared. */
static bool
check_filters(Question *question, VmqAnswer *answer, const Session *session)
{
	SubscribeRequest subscription;

	for (unsigned i = 0; i < COMPARE_AT_ONCE && !vmq_answer_is_full(answer); i++) {
		if (!session_next_filter(session, question->filter, &subscription))
			return true;
		g_free(question->filter);
		question->filter = g_strdup(subscription.filter);
		check_filter(question, answer, &subscription);
	}
	return false;
}

static bool
may_subscribe(const SessionInfo *info, const char *topic)
{
	VmqAccess access = {.kind = VMQ_ACCESS_SUBSCRIBE,
	                    .client = info->client,
	                    .topic = topic,
	                    .is_question = true};

	return info->client == NULL || hooks_authorize(&access) != VMQ_DENY;
}

static void
explain_no_match(const Question *question, VmqAnswer *answer, const SessionInfo *info)
{
	if (question->similar != NULL)
		put_check(answer, "subscription", false, "none matches, but %s is similar",
		          question->similar);
	else
		put_check(answer, "subscription", false, "none of %u matches", info->n_filters);
	if (!may_subscribe(info, question->topic))
		put_check(answer, "access", false,
		          "the client is not allowed to subscribe to this topic");
}

/* ---- the client ---- */

static void
check_connection(VmqAnswer *answer, const SessionInfo *info)
{
	if (info->client != NULL)
		put_check(answer, "connection", true, "from %s", info->client->address);
	else
		put_check(answer, "connection", false,
		          "not connected since %" G_GINT64_FORMAT " s; its session is kept",
		          info->away_ms / 1000);
}

static void
check_drops(const Question *question, VmqAnswer *answer, const Session *session)
{
	const SessionDrop *drop;

	for (unsigned i = 0; (drop = session_get_drop(session, i)) != NULL; i++)
		if (strncmp(drop->topic, question->topic, sizeof(drop->topic) - 1) == 0)
			put_check(answer, "earlier", false,
			          "a message was dropped %" G_GINT64_FORMAT " s ago: %s",
			          (vmq_now_ms() - drop->at_ms) / 1000, drop->why);
}

/* Says what happens to a message that is published now, after "a message would be". */
static const char *
decide(const Question *question, VmqAnswer *answer, const Session *session, const SessionInfo *info)
{
	const char *limit = session_get_exceeded_limit(session);
	bool        may_wait = question->qos > 0 || core_limits()->queue_qos0;
	bool is_full = info->n_in_flight >= MIN(info->receive_maximum, core_limits()->max_inflight);

	if (info->client == NULL && !may_wait)
		return "lost: messages with QoS 0 are not kept for a client that is away";
	if (info->client != NULL && info->is_reading && info->n_queued == 0 &&
	    (question->qos == 0 || !is_full))
		return "sent at once";
	if (question->qos == 0 && info->client != NULL && !info->is_reading)
		return "lost: the client does not read, and the QoS is 0";
	if (limit != NULL) {
		put_check(answer, "queue", false, "full: %u messages wait (%s)", info->n_queued,
		          limit);
		return core_limits()->drop_policy == DROP_OLDEST
		               ? "queued, and the oldest one is lost"
		               : "lost: the queue is full";
	}
	put_check(answer, "queue", true,
	          "%u messages wait (limits.max_queued_messages: %u), and %u are not acknowledged",
	          info->n_queued, session_get_max_queued(session), info->n_in_flight);
	return info->client == NULL ? "queued until the client connects"
	                            : "queued until the client has acknowledged others";
}

static void
conclude(const Question *question, VmqAnswer *answer, const Session *session)
{
	SessionInfo info = session_inspect(session);
	const char *result = "of no interest to this client";

	if (question->n_matching > 0)
		result = decide(question, answer, session, &info);
	else
		explain_no_match(question, answer, &info);
	check_drops(question, answer, session);
	put_check(answer, "result", !g_str_has_prefix(result, "lost") && question->n_matching > 0,
	          "a message would be %s", result);
}

/* ---- the command ---- */

static void
free_texts(Question *question)
{
	g_free(question->topic);
	g_free(question->filter);
	g_free(question->similar);
}

static void
end_why(void *unused, uint64_t position)
{
	Question *question = (Question *) (uintptr_t) position;

	(void) unused;
	if (question != NULL)
		free_texts(question);
	g_free(question);
}

static void
begin_question(Question *question, VmqAnswer *answer, const Session *session, const char *topic)
{
	SessionInfo info = session_inspect(session);
	bool is_mounted = info.owner.mount != NULL && !g_str_equal(info.owner.mount, INSIDE_MOUNT);

	free_texts(question);
	*question =
		(Question){.position = question->position,
	                   .session = session_addr(session),
	                   .topic = g_strconcat(is_mounted ? info.owner.mount : "", topic, NULL)};
	check_connection(answer, &info);
}

static VmqAnswerState
run_why(void *unused, const VmqRequest *request, VmqAnswer *answer, uint64_t *position)
{
	const char *topic = vmq_request_get(request, "topic");

	(void) unused;
	if (!vmq_topic_is_valid(vmq_bytes(topic))) {
		vmq_answer_error(answer, "\"%s\" is not a topic name", topic);
		return VMQ_ANSWER_DONE;
	}
	if (*position == 0)
		*position = (uintptr_t) g_new0(Question, 1);

	Question      *question = (Question *) (uintptr_t) *position;
	uint64_t       next = question->position;
	const Session *session = sessions_next_of(vmq_request_get(request, "to"), &next);

	if (session == NULL)
		return VMQ_ANSWER_DONE;
	if (!vmq_addr_equal(question->session, session_addr(session)))
		begin_question(question, answer, session, topic);
	if (check_filters(question, answer, session)) {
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
	{.name = "to", .value = "ID", .is_required = true, .help = "the identifier of the client"},
	{.name = NULL},
};

const VmqCommand why_commands[] = {
	{.name = "why",
         .help = "tells whether a client would get a message, and why not",
         .arguments = arguments,
         .flags = VMQ_COMMAND_EACH_WORKER,
         .run = run_why,
         .end = end_why},
	{.name = NULL},
};
