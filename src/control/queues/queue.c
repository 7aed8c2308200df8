/* SPDX-License-Identifier: Apache-2.0 */
/* queue.c - the commands about one queue: queue show, queue purge */
#include "control/queues/queue.h"

#include "control/common/commands.h"
#include "control/common/coverage.h"
#include "control/common/properties.h"
#include "control/common/value.h"
#include "control/queues/groups.h"
#include "core/common/core.h"
#include "mqtt/property.h"
#include "net/listener/listener.h"
#include "route/router.h"
#include "session/dead_letters.h"
#include "session/inspect.h"
#include "session/limits/waiting.h"
#include "session/withdraw.h"

#include <internal/control.h>
#include <internal/survey.h>
#include <vibemq/log.h>
#include <vibemq/loop.h>
#include <vibemq/metrics.h>

#define EXPORT_PREFIX "$export/"
#define LETTERS_OF    "dead letters of "

/* With this bit, a position of queue_next_named() is the slot of a queue of dead letters. */
#define AT_LETTERS (UINT64_C(1) << 63)

#define SHOWN_DEFAULT 10
#define SHOWN_MOST    500

/* ---- names ---- */

typedef struct {
	const char *name, *prefix, *mount;
} Kind;

static const Kind kinds[] = {
	{"group", "$share/", GROUP_QUEUE_MOUNT},
	{"bridge", BRIDGE_PREFIX, INSIDE_MOUNT},
	{"export", EXPORT_PREFIX, INSIDE_MOUNT},
	{"dead letters", DEAD_LETTERS_PREFIX, INSIDE_MOUNT},
	{"due receipts", REMAINS_PREFIX, INSIDE_MOUNT},
	{"session", "", NULL},
};

/* What a name means without a mount point. */
static const Kind *
find_kind(const char *name)
{
	const Kind *kind = kinds;

	while (!g_str_has_prefix(name, kind->prefix))
		kind++;
	return kind;
}

/* Returns the OWNER of "dead letters of OWNER", or NULL for another name. */
static const char *
parse_owner(const char *name)
{
	return g_str_has_prefix(name, LETTERS_OF) ? name + strlen(LETTERS_OF) : NULL;
}

bool
queue_name_is_unique(const char *name)
{
	return !g_str_has_prefix(name, "$share/") && parse_owner(name) == NULL;
}

bool
queue_name_matches(const Session *session, const char *pattern)
{
	const char *owner = dead_letters_get_owner(session);

	if (pattern == NULL)
		return true;
	if (owner != NULL && parse_owner(pattern) != NULL)
		return g_pattern_match_simple(parse_owner(pattern), owner);

	const char *name = waiting_get_name(session);
	size_t      n_plain = strcspn(pattern, "*?");

	/* GLib compiles the pattern for each call. Most names are decided by its plain start. */
	return strncmp(name, pattern, n_plain) == 0 &&
	       (g_str_equal(pattern + n_plain, "*") || g_pattern_match_simple(pattern, name));
}

/* They come in the order of their slots, so the caller may end each one. */
static Session *
next_letters(const char *owner, uint64_t *position)
{
	Session *next = NULL;
	uint64_t after = *position;

	for (Session *one = dead_letters_next(owner, ""); one != NULL;
	     one = dead_letters_next(owner, one->id)) {
		uint64_t place = AT_LETTERS | session_addr(one).slot;

		if (place > after && (next == NULL || place < *position)) {
			next = one;
			*position = place;
		}
	}
	return next;
}

Session *
queue_next_named(const char *name, uint64_t *position)
{
	const char *owner = parse_owner(name);
	Session    *session = *position < AT_LETTERS ? sessions_next_of(name, position) : NULL;

	return session == NULL && owner != NULL ? next_letters(owner, position) : session;
}

Tenants
queue_count_tenants(VmqRequest *request, const char *client)
{
	if (request->carried == NULL && vmq_worker_here() == 0 &&
	    (listeners_use_mounts() || find_kind(client)->mount != NULL ||
	     parse_owner(client) != NULL)) {
		Survey *survey = survey_new(0, "may-publish", "client", client, "topic", "$SYS",
		                            "limit", "1000", NULL);

		request->carried =
			g_bytes_new_with_free_func(survey, 1, (GDestroyNotify) survey_free, survey);
	}
	if (request->carried == NULL)
		return TENANTS_ONE;

	const GPtrArray *lines = survey_get_lines(g_bytes_get_data(request->carried, NULL));
	const char      *seen = NULL;

	for (guint i = 0; lines != NULL && i < lines->len; i++) {
		const char *mount = json_object_has_member(lines->pdata[i], "inside")
		                            ? INSIDE_MOUNT
		                            : line_text(lines->pdata[i], "mount_point");

		if (!line_is(lines->pdata[i], "publisher"))
			continue;
		if (seen != NULL && !g_str_equal(seen, mount))
			return TENANTS_SEVERAL;
		seen = mount;
	}
	return lines == NULL ? TENANTS_PENDING : seen != NULL ? TENANTS_ONE : TENANTS_NONE;
}

VmqConsumer
queue_name_to_consumer(const char *name)
{
	if (session_find_kind(INSIDE_MOUNT, name) == SESSION_DEAD_LETTERS)
		return (VmqConsumer){"dead letters of", name + DEAD_LETTERS_OWNER_AT, NULL};
	return (VmqConsumer){"queue", name, NULL};
}

void
queue_put_name(VmqAnswer *answer, const char *type, const Session *session)
{
	SessionOwner owner = session_inspect(session).owner;
	const Kind  *kind = find_kind(owner.client_id);
	bool         is_usual = g_strcmp0(kind->mount, owner.mount) == 0;

	vmq_answer_line(answer, type);
	vmq_answer_text(answer, "queue", owner.client_id);
	if (!is_usual)
		vmq_answer_text(answer, "mount_point", owner.mount != NULL ? owner.mount : "");
	vmq_answer_text(answer, "kind", is_usual ? kind->name : "session");
	vmq_answer_text(answer, "of", dead_letters_get_owner(session));
}

/* The request alone decides which queue is meant, so no node takes that of another tenant for it. */
static Session *
find_queue(const VmqRequest *request, VmqAnswer *answer)
{
	const char *name = vmq_request_get(request, "queue");
	const char *given = vmq_request_get(request, "mount_point");
	const char *mount = given == NULL ? find_kind(name)->mount : *given != '\0' ? given : NULL;
	Session    *session = session_named(name, mount);

	if (session == NULL && given == NULL && sessions_next_of(name, &(uint64_t){0}) != NULL)
		answer_warn(answer,
		            "a queue of this name was left out, because it has to be chosen with "
		            "--mount-point; \"queues\" shows its mount point");
	return session;
}

/*
 * Finds the next queue that the request means, or NULL. "dead letters of OWNER" means all such queues of that owner,
 * unless a client has this identifier. Returns false while the nodes are being asked for such a client.
 */
static bool
find_next(const VmqRequest *request, VmqAnswer *answer, uint64_t *position, Session **session)
{
	const char *name = vmq_request_get(request, "queue"), *owner = parse_owner(name);
	const char *mount = vmq_request_get(request, "mount_point");
	Tenants     tenants = TENANTS_ONE;

	((VmqRequest *) request)->means_one = queue_name_is_unique(name);
	if (owner != NULL && mount == NULL)
		tenants = queue_count_tenants((VmqRequest *) request, name);
	if (tenants == TENANTS_PENDING)
		return false;
	if (owner != NULL && (tenants == TENANTS_NONE || g_strcmp0(mount, INSIDE_MOUNT) == 0))
		*session = next_letters(owner, position);
	else
		*session = (*position)++ == 0 ? find_queue(request, answer) : NULL;
	return true;
}

/* ---- queue show ---- */

typedef struct {
	uint64_t     position;  /* of find_next() */
	QueueReader *reader;    /* NULL between two queues */
	GArray      *in_flight; /* of Delivery; they are shown before those of the reader */
} Show;

static VmqAnswerState
begin_queue(const VmqRequest *request, VmqAnswer *answer, Show *show)
{
	const char *count = vmq_request_get(request, "count");
	guint64     n = SHOWN_DEFAULT;
	Session    *session;

	if (count != NULL && !g_ascii_string_to_unsigned(count, 10, 1, SHOWN_MOST, &n, NULL)) {
		vmq_answer_error(answer, "count: \"%s\" is not a number from 1 to %d", count,
		                 SHOWN_MOST);
		return VMQ_ANSWER_DONE;
	}
	if (!find_next(request, answer, &show->position, &session))
		return VMQ_ANSWER_LATER;
	if (session == NULL)
		return coverage_end_search(request, answer, vmq_request_get(request, "queue"));
	show->in_flight = waiting_copy_in_flight(
		session, vmq_request_get(request, "in_flight") != NULL ? n : 0);
	show->reader = waiting_read(session, n - show->in_flight->len);
	return VMQ_ANSWER_MORE;
}

/* A message in flight is sent again even if it has expired [MQTT-4.4.0-1]. */
static void
put_times(VmqAnswer *answer, const Delivery *delivery, bool is_in_flight)
{
	const VmqMsg *msg = delivery->msg;
	int64_t       now_ms = vmq_now_ms();
	uint32_t      since_s = delivery->n_ids <= 1 ? delivery->queued_s : 0;

	if (!is_in_flight)
		vmq_answer_number(answer, "age_s", delivery_get_age_s(delivery, since_s));
	if (msg->expires_ms != 0)
		vmq_answer_number(answer, "expires_after_s", msg_interval_s(msg, now_ms));
	if (!is_in_flight && msg_is_expired(msg, now_ms))
		vmq_answer_text(answer, "state", "expired");
}

/* An export queues copies, whose first property has the original topic (<vibemq/tap.h>). */
static void
put_message(const VmqRequest *request, VmqAnswer *answer, const Delivery *delivery,
            bool is_in_segment, bool is_in_flight)
{
	VmqBytes     payload = msg_payload(delivery->msg), rest = msg_properties(delivery->msg);
	MqttProperty first;
	bool         is_copy = vmq_request_get(request, "mount_point") == NULL &&
	               g_str_has_prefix(vmq_request_get(request, "queue"), EXPORT_PREFIX) &&
	               mqtt_property_next(&rest, &first) && first.id == MQTT_PROP_USER;

	vmq_answer_line(answer, "queued");
	vmq_answer_bytes(answer, "topic", is_copy ? first.value : msg_topic(delivery->msg));
	vmq_answer_number(answer, "qos", delivery->qos);
	vmq_answer_switch(answer, "in_segment", is_in_segment);
	vmq_answer_number(answer, "payload_bytes", (int64_t) payload.size);
	put_times(answer, delivery, is_in_flight);
	if (is_copy)
		properties_put_original(request, answer, msg_properties(delivery->msg));
	value_put(request, answer, payload, payload.size, VALUE_MAX_BYTES);
}

static void
clear_show(void *data)
{
	g_clear_pointer(&((Show *) data)->reader, queue_reader_free);
	g_clear_pointer(&((Show *) data)->in_flight, g_array_unref);
}

static VmqAnswerState
run_show(G_GNUC_UNUSED void *unused, const VmqRequest *request, VmqAnswer *answer,
         G_GNUC_UNUSED uint64_t *position)
{
	Show        *show = vmq_request_get_state(request, sizeof(Show), clear_show);
	QueueReader *reader = show->reader;
	Delivery     delivery;
	ReadResult   result;

	if (reader == NULL)
		return begin_queue(request, answer, show);
	for (; show->in_flight->len > 0; g_array_remove_index(show->in_flight, 0)) {
		if (vmq_answer_is_full(answer))
			return VMQ_ANSWER_MORE;
		put_message(request, answer, &g_array_index(show->in_flight, Delivery, 0), false,
		            true);
		vmq_answer_switch(answer, "in_flight", true);
	}
	while ((result = queue_reader_next(reader, &delivery)) < READ_WAITS) {
		put_message(request, answer, &delivery, result == READ_FROM_SEGMENT, false);
		delivery_clear(&delivery);
		if (vmq_answer_is_full(answer))
			return VMQ_ANSWER_MORE;
	}
	if (result == READ_FAILED) {
		vmq_answer_error(answer, "%s", queue_reader_get_failure(reader));
		vmq_answer_text(answer, VMQ_ERROR_CODE, VMQ_ERROR_UNAVAILABLE);
		return VMQ_ANSWER_DONE;
	}
	answer->awaits_disk = result == READ_WAITS;
	if (answer->awaits_disk)
		return VMQ_ANSWER_LATER;
	clear_show(show);
	return VMQ_ANSWER_MORE;
}

/* ---- queue purge ---- */

static void
put_purged(VmqAnswer *answer, const Session *session, Waiting queued, Withdrawn in_flight)
{
	queue_put_name(answer, "purged", session);
	vmq_answer_number(answer, "purged", (int64_t) (queued.n + in_flight.n_withdrawn));
	vmq_answer_number(answer, "size_bytes", (int64_t) queued.bytes);
	vmq_answer_number(answer, "still_in_flight", in_flight.n_in_flight);
}

static VmqAnswerState
refuse_moving(VmqAnswer *answer)
{
	vmq_answer_error(answer,
	                 "the queue is moving between nodes, and was not purged: try again");
	vmq_answer_text(answer, VMQ_ERROR_CODE, VMQ_ERROR_UNAVAILABLE);
	return VMQ_ANSWER_DONE;
}

/* The jobs that offline members have in flight would be sent again. Sets *position to UINT64_MAX at the end. */
static VmqAnswerState
purge_members(const char *name, VmqAnswer *answer, uint64_t *position)
{
	uint32_t group = router_find_group(core.router, name);

	for (; !vmq_answer_is_full(answer); vmq_answer_charge(answer, 1)) {
		Session *member = group != 0 ? sessions_next_with_groups(position) : NULL;

		if (member == NULL) {
			*position = UINT64_MAX;
			break;
		}
		if (member->kind != SESSION_CLIENT || !session_has_filter(member, name))
			continue;
		if (member->move != NULL)
			return refuse_moving(answer);

		Withdrawn in_flight = session_withdraw_in_flight(member, group);

		vmq_answer_charge(answer, member->window.n);
		if (in_flight.n_withdrawn + in_flight.n_in_flight > 0)
			put_purged(answer, member, (Waiting){0}, in_flight);
	}
	return VMQ_ANSWER_MORE;
}

static VmqAnswerState
run_purge(G_GNUC_UNUSED void *unused, const VmqRequest *request, VmqAnswer *answer,
          uint64_t *position)
{
	const char *name = vmq_request_get(request, "queue");
	const char *mount = request_get_or(request, "mount_point", GROUP_QUEUE_MOUNT);
	uint64_t   *next_member = vmq_request_get_state(request, sizeof(uint64_t), NULL);
	Session    *session;

	if (*next_member != UINT64_MAX && g_str_equal(mount, GROUP_QUEUE_MOUNT) &&
	    groups_have(name))
		return purge_members(name, answer, next_member);
	if (!find_next(request, answer, position, &session))
		return VMQ_ANSWER_LATER;
	if (session == NULL)
		return coverage_end_search(request, answer, name);

	Waiting before = waiting_inspect(session);

	if (!waiting_purge(session))
		return refuse_moving(answer);

	Withdrawn in_flight = session_withdraw_in_flight(session, 0);

	vmq_info("control",
	         "client=%s: an operator has purged %" G_GUINT64_FORMAT " messages from its queue",
	         name, before.n + in_flight.n_withdrawn);
	put_purged(answer, session, before, in_flight);
	return VMQ_ANSWER_MORE;
}

/* ---- the table ---- */

/* clang-format off */
#define QUEUE_ARGUMENTS \
	{.name = "queue", .value = "NAME", .is_first = true, .is_required = true, \
	 .help = "the whole name, as \"queues\" shows it"}, \
	{.name = "mount_point", .value = "PREFIX", .help = "its mount point, if \"queues\" shows one"}
/* clang-format on */

static const VmqArgument arguments_of_show[] = {
	QUEUE_ARGUMENTS,
	{.name = "count", .value = "NUMBER", .help = "how many messages, up to 500; default: 10"},
	{.name = "in_flight",
         .help = "begin with the messages that are sent, but not acknowledged"},
	VALUE_ARGUMENT,
	{.name = NULL},
};

static const VmqArgument arguments_of_purge[] = {QUEUE_ARGUMENTS, {.name = NULL}};

const VmqCommand queue_commands[] = {
	{.name = "queue-show",
         .help = "lists the first messages of a queue, and leaves them there",
         .arguments = arguments_of_show,
         .flags = VMQ_COMMAND_EACH_WORKER | VMQ_COMMAND_NEEDS_ALL_NODES,
         .run = run_show},
	{.name = "queue-purge",
         .help = "deletes all messages of a queue; subscriptions stay",
         .arguments = arguments_of_purge,
         .flags = VMQ_COMMAND_EACH_WORKER | VMQ_COMMAND_CHANGES | VMQ_COMMAND_DURABLE |
                  VMQ_COMMAND_NEEDS_ALL_NODES,
         .run = run_purge},
	{.name = NULL},
};
