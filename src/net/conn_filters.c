/* SPDX-License-Identifier: Apache-2.0 */
/* conn_filters.c - the topic filters of SUBSCRIBE and UNSUBSCRIBE */
#include "net/conn_filters.h"

#include "core/common/core.h"
#include "core/common/hooks.h"
#include "core/memory/memory.h"
#include "core/plugins/subscribe_hook.h"
#include "core/plugins/tap.h"
#include "core/watch/denial_stats.h"
#include "mqtt/decode.h"
#include "mqtt/topic.h"
#include "net/listener/mount.h"
#include "net/prefixes.h"
#include "session/for_plugins.h"
#include "session/inspect.h"
#include "session/rights/rights.h"
#include "session/tentative.h"

#include <internal/service_name.h>
#include <vibemq/log.h>

bool
conn_has_too_many_levels(VmqBytes topic)
{
	uint32_t most = core_limits()->max_topic_levels;

	return topic.size >= most && mqtt_topic_levels(topic) > most;
}

/* `limit` goes into the log, and as *why into the Reason String of SUBACK. */
static VmqReason
refuse_filter(const Conn *conn, VmqReason reason, const char *limit, const char **why)
{
	vmq_counter_add(core.counters.subscribes_refused, 1);
	vmq_info_limited(10000, "conn", "subscription refused: client=%s at %s: %s",
	                 conn->client.id, conn->client.address, service_name_correct(limit));
	*why = limit;
	return reason;
}

/* A failure if CONNACK said that such filters are not available (MQTT 5.0, 3.2.2.3.11 to 13). */
static inline VmqReason
check_availability(const Conn *conn, VmqBytes filter)
{
	if (!conn->may_use_wildcards && mqtt_filter_has_wildcard(filter))
		return VMQ_REASON_WILDCARD_SUBSCRIPTIONS_NOT_SUPPORTED;
	if (!conn->may_share && mqtt_filter_strip_share(&filter).size > 0)
		return VMQ_REASON_SHARED_SUBSCRIPTIONS_NOT_SUPPORTED;
	return VMQ_REASON_SUCCESS;
}

static uint8_t
find_next_qos(const Conn *conn, VmqBytes filter, VmqBytes rest)
{
	MqttSubscription next;

	if (!mqtt_subscribe_next(&rest, conn->client.protocol, &next) ||
	    next.filter.size != filter.size ||
	    memcmp(next.filter.data, filter.data, filter.size) != 0)
		return 0;
	return MIN(next.qos, conn->max_qos);
}

/* The shared subscription for which "$queue/..." stands; NULL: the filter means itself. */
static inline char *
find_queue(const Conn *conn, VmqBytes filter)
{
	return core_limits()->queue_prefix_shared ? prefixes_share_queue(&conn->client, filter)
	                                          : NULL;
}

/* `filter` is `asked` as the session would store it. Sets *why with a failure. */
static inline VmqReason
check_filter(const Conn *conn, VmqBytes asked, const char *filter, const char **why)
{
	if (tap_owns_filter(filter) && !client_is_inside(&conn->client)) {
		*why = VMQ_TAP_PREFIX " is reserved for the queues of exports";
		return VMQ_REASON_NOT_AUTHORIZED;
	}
	if (conn_has_too_many_levels(asked))
		*why = "limits.max_topic_levels";
	else if (!core_limits()->allow_control_characters && mqtt_utf8_has_control(asked))
		*why = "its topic filter has a control character (limits.allow_control_characters)";
	else
		return VMQ_REASON_SUCCESS;
	return VMQ_REASON_TOPIC_FILTER_INVALID;
}

const char *
conn_predict_filter(const Conn *conn, const char *asked, char **filter)
{
	g_autofree char *queue = find_queue(conn, vmq_bytes(asked));
	VmqBytes         meant = vmq_bytes(queue != NULL ? queue : asked);
	VmqReason        reason = check_availability(conn, meant);
	const char      *why = NULL;

	*filter = mount_filter(conn->mount, meant);
	if (vmq_reason_is_failure(reason))
		return reason == VMQ_REASON_SHARED_SUBSCRIPTIONS_NOT_SUPPORTED
		               ? "limits.shared_available is off"
		               : "limits.wildcard_available is off";
	if (*filter == NULL || strlen(asked) >= conn->max_packet_in)
		return "the filter is too long";
	if (!mqtt_filter_is_valid(meant))
		return "$queue/ needs a valid topic filter";
	check_filter(conn, vmq_bytes(asked), *filter, &why);
	return why;
}

/* Of the next filter, with `ahead` 0. */
static VmqRuling
get_ruling(const Subscribing *work, size_t ahead)
{
	VmqBytes rulings = buf_bytes(&work->rulings);
	size_t   i = buf_size(&work->reasons) + ahead;

	return rulings.data != NULL && i < rulings.size ? rulings.data[i] : VMQ_RULING_ALLOW;
}

static VmqReason
refuse_without_ruling(const Conn *conn, Subscribing *work)
{
	if (get_ruling(work, 0) == VMQ_RULING_FAILED)
		work->outage = OUTAGE_SERVICE;
	return refuse_filter(conn, VMQ_REASON_UNSPECIFIED,
	                     ruling_explain_failure(get_ruling(work, 0)), &work->why);
}

/* The session has answered "Quota exceeded". */
static VmqReason
refuse_for_quota(const Conn *conn, const char *filter, Subscribing *work)
{
	uint32_t    most = core_limits()->max_subscriptions;
	const char *limit = "limits.max_subscriptions";

	if (most == 0 || session_inspect(conn->session).n_filters < most ||
	    session_has_filter(conn->session, filter)) {
		bool is_disk = journal_is_full() && !memory_is_short();

		limit = is_disk ? "the disk is full" : "limits.memory_limit";
		work->outage = (uint8_t) (is_disk ? conn_blame_disk(conn) : OUTAGE_MEMORY);
		vmq_counter_add(is_disk ? core.counters.journal_refused
		                        : core.counters.subscribes_refused_memory,
		                1);
	}
	return refuse_filter(conn, VMQ_REASON_QUOTA_EXCEEDED, limit, &work->why);
}

static VmqReason
subscribe_plain(Conn *conn, const SubscribeRequest *request, Subscribing *work)
{
	VmqReason reason = session_subscribe(conn->session, request);

	return reason == VMQ_REASON_QUOTA_EXCEEDED ? refuse_for_quota(conn, request->filter, work)
	                                           : reason;
}

static bool
is_hooked(const Conn *conn)
{
	return hooks_has_subscribe() && !client_is_inside(&conn->client);
}

/* As subscribe_plain(), with the hook on_subscribe. Sets *refusal if a plugin refuses the filter. */
static VmqReason
subscribe_hooked(Conn *conn, SubscribeRequest request, Subscribing *work, char **refusal)
{
	FilterRight right;

	if (!session_authorize_filter(conn->session, &request, &right))
		return VMQ_REASON_NOT_AUTHORIZED;

	VmqSubscribe asked = {.client = &conn->client,
	                      .filter = request.filter,
	                      .qos = request.qos,
	                      .is_new = !session_has_filter(conn->session, request.filter),
	                      .is_restricted = right.is_denied};
	const char  *refuser = NULL;
	VmqReason    reason = subscribe_hook_run(asked, refusal, &refuser);

	if (!vmq_reason_is_failure(reason)) {
		request.qos = (uint8_t) reason;
		request.next_qos = 0; /* a plugin may refuse the next filter */
		if (!session_admit_filter(conn->session, &request, &right))
			reason = refuse_for_quota(conn, request.filter, work);
	}
	if (vmq_reason_is_failure(reason)) {
		tentative_undo(conn->session, refuser);
		return reason;
	}
	tentative_confirm(conn->session);
	return session_subscribe_authorized(conn->session, &request, &right);
}

/* Traces the text of a plugin's refusal, and keeps it for SUBACK. */
static void
note_refusal(const Conn *conn, const MqttSubscription *asked, VmqReason reason, const char *refusal,
             Subscribing *work)
{
	if (trace_is_on())
		trace(&(TraceEvent){.client = conn->client.id,
		                    .what = "refused",
		                    .topic = asked->filter,
		                    .is_filter = true,
		                    .qos = asked->qos,
		                    .detail = refusal});
	if (reason != VMQ_REASON_NOT_AUTHORIZED && work->why == NULL)
		work->why = work->plugin_why = g_strdup(refusal);
}

/* `rest` has the filters after this one. `granted`, if not NULL, gets the filter unless it is refused. */
static VmqReason
subscribe_one(Conn *conn, const MqttSubscription *asked, VmqBytes rest, Subscribing *work,
              GPtrArray *granted, char **refusal)
{
	const char     **why = &work->why;
	g_autofree char *queue = find_queue(conn, asked->filter);
	VmqBytes         meant = queue != NULL ? vmq_bytes(queue) : asked->filter;
	VmqReason        reason = check_availability(conn, meant);
	g_autofree char *filter = mount_filter(conn->mount, meant);
	uint8_t          flags = 0;

	if (vmq_reason_is_failure(reason))
		return reason;
	if (filter == NULL)
		return VMQ_REASON_TOPIC_FILTER_INVALID;
	if (queue != NULL && (asked->no_local || !mqtt_filter_is_valid(meant)))
		return refuse_filter(conn, VMQ_REASON_TOPIC_FILTER_INVALID,
		                     "$queue/ needs a valid topic filter, and cannot have No Local",
		                     why);
	prefixes_warn(&conn->client, meant);
	reason = check_filter(conn, asked->filter, filter, why);
	if (vmq_reason_is_failure(reason))
		return refuse_filter(conn, reason, *why, why);
	if (ruling_is_failure(get_ruling(work, 0)))
		return refuse_without_ruling(conn, work);
	if (get_ruling(work, 0) != VMQ_RULING_ALLOW) {
		if (session_has_filter(conn->session, filter)) /* perhaps with another QoS */
			rights_doubt_consent(conn->session);
		return VMQ_REASON_NOT_AUTHORIZED;
	}
	if (asked->no_local)
		flags |= VMQ_GRANT_NO_LOCAL;
	if (asked->retain_as_published)
		flags |= VMQ_GRANT_RETAIN_AS_PUBLISHED;
	if (conn->is_bridge) /* MQTT 3 has no such options, and mosquitto gives it the same */
		flags |= VMQ_GRANT_NO_LOCAL | VMQ_GRANT_RETAIN_AS_PUBLISHED;

	SubscribeRequest request = {
		.filter = filter,
		.qos = MIN(asked->qos, conn->max_qos), /* [MQTT-3.2.2-10] */
		.flags = flags,
		.retain_handling = asked->retain_handling,
		.id = work->id,
		.next_qos = get_ruling(work, 1) == VMQ_RULING_ALLOW
	                            ? find_next_qos(conn, asked->filter, rest)
	                            : 0,
	};

	reason = is_hooked(conn) ? subscribe_hooked(conn, request, work, refusal)
	                         : subscribe_plain(conn, &request, work);
	if (*filter == '$' && g_str_has_prefix(filter, "$share/") && !vmq_reason_is_failure(reason))
		subacks_await_group(conn, filter);
	if (granted != NULL && !vmq_reason_is_failure(reason))
		g_ptr_array_add(granted, g_steal_pointer(&filter));
	return reason;
}

/*
 * A client of MQTT 5 breaks the protocol if it uses a feature that CONNACK said is not available.
 * Clients of MQTT 3 could not be told; for them only the filter fails.
 */
VmqReason
conn_check_subscribe(const Conn *conn, const MqttSubscribe *subscribe)
{
	VmqBytes         rest = subscribe->filters;
	MqttSubscription asked;
	VmqReason        reason = VMQ_REASON_SUCCESS;

	if (conn->client.protocol < MQTT_V5)
		return VMQ_REASON_SUCCESS;
	if (!conn->may_use_subscription_ids &&
	    mqtt_has(&subscribe->properties, MQTT_PROP_SUBSCRIPTION_ID))
		return VMQ_REASON_SUBSCRIPTION_IDS_NOT_SUPPORTED;
	while (!vmq_reason_is_failure(reason) &&
	       mqtt_subscribe_next(&rest, conn->client.protocol, &asked))
		reason = check_availability(conn, asked.filter);
	return reason;
}

/* The most filters of a SUBSCRIBE that one turn processes, which takes about a millisecond. */
#define FILTERS_PER_TURN 400

/* The service hears of the filter as the session stores it: with its group and mount point. */
static VmqRuling
decide_filter(Conn *conn, const MqttSubscription *asked, bool may_ask)
{
	g_autofree char *queue = find_queue(conn, asked->filter);
	g_autofree char *filter =
		mount_filter(conn->mount, queue != NULL ? vmq_bytes(queue) : asked->filter);
	VmqAccess access = {.kind = VMQ_ACCESS_SUBSCRIBE, .qos = MIN(asked->qos, conn->max_qos)};

	if (filter == NULL || !mqtt_filter_is_valid(vmq_bytes(filter)))
		return VMQ_RULING_DENY;
	access.topic = filter;
	return conn_decide(conn, &access, may_ask);
}

/* Returns true when all filters have their rulings. */
static bool
decide_some(Conn *conn, Subscribing *work, VmqBytes all)
{
	VmqBytes         rest = {all.data + all.size - work->n_unruled, work->n_unruled};
	MqttSubscription asked;

	for (unsigned i = 0;
	     i < FILTERS_PER_TURN && mqtt_subscribe_next(&rest, conn->client.protocol, &asked);
	     i++) {
		VmqRuling ruling = decide_filter(conn, &asked, !work->has_failed);

		if (ruling == VMQ_RULING_UNKNOWN)
			return false;
		work->has_failed |= conn->client.protocol == MQTT_V5 ? ruling == VMQ_RULING_FAILED
		                                                     : ruling_is_failure(ruling);
		work->n_unruled = rest.size;
		buf_append_u8(&work->rulings, (uint8_t) ruling);
	}
	return work->n_unruled == 0;
}

/*
 * Subscribes to filters at the beginning of `rest`, and removes them there. Returns true when none
 * is left; then SUBACK was sent, or waits (conn_subacks.c).
 */
bool
conn_subscribe_some(Conn *conn, Subscribing *work, VmqBytes *rest)
{
	if (work->n_unruled > 0 && !decide_some(conn, work, *rest))
		return false;
	/* The only failure in a SUBACK of MQTT 3 reads as a denial, and the client would not ask again. */
	if (work->has_failed && conn->client.protocol < MQTT_V5) {
		vmq_counter_add(core.counters.subscribes_refused, 1);
		conn_set_outage(conn, OUTAGE_SERVICE);
		conn_close_later(conn, VMQ_REASON_UNSPECIFIED, RULING_FAILED_TEXT);
		return false;
	}

	MqttSubscription asked;
	g_autoptr(GPtrArray) granted =
		hooks_count_subscribed() > 0 ? g_ptr_array_new_with_free_func(g_free) : NULL;

	for (unsigned i = 0;
	     i < FILTERS_PER_TURN && mqtt_subscribe_next(rest, conn->client.protocol, &asked);
	     i++) {
		g_autofree char *refusal = NULL;
		VmqReason reason = subscribe_one(conn, &asked, *rest, work, granted, &refusal);

		if (reason == VMQ_REASON_NOT_AUTHORIZED)
			denial_stats_add(DENIED_SUBSCRIBE, &conn->client, asked.filter);
		if (refusal != NULL)
			note_refusal(conn, &asked, reason, refusal, work);
		else if (trace_is_on())
			conn_trace_filter(conn, asked.filter, asked.qos, reason);
		if (outage_is_hidden(work->outage, &conn->client)) {
			conn_set_outage(conn, work->outage);
			conn_close_later(conn, reason, work->why);
			return false;
		}
		/* SUBACK of MQTT 3.1 has no code for a failure, and expects the QoS (3.8 there). */
		if (conn->client.protocol == MQTT_V3_1 && reason == VMQ_REASON_QUOTA_EXCEEDED &&
		    journal_is_full())
			conn_close_later(conn, reason, "the disk is full");
		else if (conn->client.protocol == MQTT_V3_1)
			reason = (VmqReason) asked.qos;
		buf_append_u8(&work->reasons, (uint8_t) reason);
	}
	if (work->epoch != access_get_epoch() &&
	    access_are_rulings_void(&conn->client, work->epoch))
		rights_doubt_consent(conn->session);
	if (granted != NULL && granted->len > 0)
		subacks_await(conn, g_steal_pointer(&granted));
	if (rest->size > 0)
		return false;
	if (conn->rare->inquiry != NULL)
		inquiry_plan_recheck(conn->rare->inquiry, conn->session);
	buf_free(&work->rulings);
	subacks_add(conn, work);
	return true;
}

/*
 * The filter that UNSUBSCRIBE means, as mount_filter() returns it. limits.queue_prefix_shared may have
 * been different at the time or on the node of the SUBSCRIBE, so it decides only if the session has both.
 */
static char *
find_subscribed(const Conn *conn, VmqBytes asked)
{
	g_autofree char *plain = mount_filter(conn->mount, asked);
	g_autofree char *queue = prefixes_share_queue(&conn->client, asked);
	g_autofree char *shared =
		queue != NULL ? mount_filter(conn->mount, vmq_bytes(queue)) : NULL;

	if (shared != NULL && session_has_filter(conn->session, shared) &&
	    (core_limits()->queue_prefix_shared || !session_has_filter(conn->session, plain)))
		return g_steal_pointer(&shared);
	return g_steal_pointer(&plain);
}

VmqReason
conn_on_unsubscribe(Conn *conn, const MqttPacket *packet)
{
	const MqttUnsubscribe *unsubscribe = &packet->unsubscribe;
	VmqBytes               rest = unsubscribe->filters, asked;
	Buf                    reasons = {0};
	const char            *why = NULL;

	while (mqtt_unsubscribe_next(&rest, &asked)) {
		g_autofree char *filter = find_subscribed(conn, asked);
		VmqReason        reason = VMQ_REASON_NO_SUBSCRIPTION_EXISTED;

		if (filter != NULL && session_is_frozen(conn->session, filter)) {
			/* UNSUBACK has no Quota exceeded, and in MQTT 3 no failure at all. */
			reason = VMQ_REASON_IMPLEMENTATION_SPECIFIC;
			why = "the disk is full";
			vmq_counter_add(core.counters.journal_refused, 1);
		} else if (filter != NULL) {
			reason = session_unsubscribe(conn->session, filter);
			if (reason == VMQ_REASON_SUCCESS && is_hooked(conn))
				subscribe_hook_tell_removed(&conn->client, filter);
		}
		buf_append_u8(&reasons, (uint8_t) reason);
	}
	if (why != NULL &&
	    (conn->client.protocol != MQTT_V5 || outage_is_hidden(OUTAGE_DISK, &conn->client))) {
		conn_set_outage(conn, OUTAGE_DISK);
		buf_free(&reasons);
		return VMQ_REASON_QUOTA_EXCEEDED;
	}
	conn_send_suback(conn, MQTT_UNSUBACK, unsubscribe->packet_id, buf_bytes(&reasons),
	                 why); /* [MQTT-3.10.4-4] */
	buf_free(&reasons);
	return VMQ_REASON_SUCCESS;
}
