/* SPDX-License-Identifier: Apache-2.0 */
/* subscriptions.c - the subscriptions of a bridge at one broker */
#include "setup/subscriptions.h"

#include "setup/overlaps.h"

#include "mqtt/encode.h"
#include "mqtt/topic.h"

#include <vibemq/broker.h>
#include <vibemq/log.h>

/*
 * After this time without SUBACK, a PINGREQ shows when the other broker has read the SUBSCRIBE. From then on
 * it has the same time again, or the longer one if its SUBACK for this filter has ever come too late.
 */
#define ANSWER_MS      5000
#define SLOW_ANSWER_MS 120000

/* With so many failures a filter is tried with QoS 1, or counts as refused. Silence is as many. */
#define FAILURES 4

/* The time until a refused filter is asked for again doubles from the first to the second. */
#define RETRY_MIN_MS 2000
#define RETRY_MAX_MS 60000

/* The same if asking costs the connection, or holds up messages. QoS 2 is tried again as seldom. */
#define COSTLY_MIN_MS 30000
#define COSTLY_MAX_MS 3600000

/* The numbers of further subscriptions from here on, plus the number of filters, are not the caller's. */
#define FIRST_OWN_NUMBER 256

typedef enum {
	FILTER_IDLE,
	FILTER_DUE,
	FILTER_ASKED,
	FILTER_REFUSED,
	FILTER_LISTING, /* it is granted, and subscriptions_list_all() has no answer */
	FILTER_COVERED, /* it is not asked for, as another filter brings its messages */
	N_FILTER_STATES
} FilterState;

typedef enum {
	LIST_AGAIN,
	LIST_IF_NEW,
	LIST_NEVER,
	LIST_WITH_QOS0,
} Listing;

/* What the bridge waits for in FILTER_ASKED. */
typedef enum { WAIT_SUBACK, WAIT_PINGRESP, WAIT_LAST } Wait;

typedef struct {
	const Topic *topic;
	FilterState  state;
	unsigned     n_failures; /* closed connections and silences since the last SUBACK */
	int64_t      at_ms;      /* FILTER_ASKED: its deadline; FILTER_REFUSED: its next try */
	int64_t      retry_ms;   /* 0: it was not refused since it was granted */
	int64_t      lowered_until_ms; /* it is asked for with QoS 1 */
	uint8_t      qos;              /* as it was asked for */
	Listing      listing;          /* the same */
	bool         is_curtailed; /* the last SUBACK has granted less than the options ask for */
	Wait         wait;
	uint64_t     ping;      /* of WAIT_PINGRESP */
	unsigned     n_overdue; /* SUBSCRIBE packets of this connection that were given up */
	unsigned     n_stale;   /* SUBACK packets that are to come for those, and mean nothing */
	bool         is_slow;
	bool         was_warned_of; /* it is beyond a limit of the service */
} Filter;

struct Subscriptions {
	Relay   *relay;
	SideName side;
	Filter  *filters;
	Topic    letters; /* the filter for Relay.letter_topic */
	unsigned n_filters, n_in_state[N_FILTER_STATES];
	bool     has_ids;       /* on this connection: see subscriptions_identify() */
	Listing  listing;       /* of filters that are asked for at the other broker */
	unsigned n_list_closes; /* connections in a row that have ended in FILTER_LISTING */
	int64_t  no_list_until_ms;

	GArray  *overlaps;    /* of Overlap, one for each filter at the other broker; else empty */
	bool     has_changed; /* a state has, since the last subscriptions_pump() */
	bool     avoids_labels; /* the broker seems to fail on identifiers */
	unsigned n_grants;
};

Subscriptions *
subscriptions_new(Relay *relay, SideName side)
{
	Subscriptions *subscriptions = g_new0(Subscriptions, 1);

	subscriptions->relay = relay;
	subscriptions->side = side;
	subscriptions->filters = g_new0(Filter, relay->topics->len + 1);
	for (guint i = 0; i < relay->topics->len; i++) {
		const Topic *topic = relay->topics->pdata[i];

		if (topic->is_from[side])
			subscriptions->filters[subscriptions->n_filters++].topic = topic;
	}
	subscriptions->letters = (Topic){.filters = {(char *) relay->letter_topic}, .qos = 2};
	if (side == SIDE_LOCAL && subscriptions->n_filters > 0 && relay->letter_topic != NULL)
		subscriptions->filters[subscriptions->n_filters++].topic = &subscriptions->letters;
	subscriptions->n_in_state[FILTER_IDLE] = subscriptions->n_filters;
	subscriptions->overlaps = side == SIDE_REMOTE ? overlaps_find(relay->topics)
	                                              : g_array_new(FALSE, FALSE, sizeof(Overlap));
	return subscriptions;
}

void
subscriptions_free(Subscriptions *subscriptions)
{
	if (subscriptions == NULL)
		return;
	g_array_unref(subscriptions->overlaps);
	g_free(subscriptions->filters);
	g_free(subscriptions);
}

static void
set_state(Subscriptions *subscriptions, Filter *filter, FilterState next)
{
	static const unsigned may_follow[N_FILTER_STATES] = {
		[FILTER_IDLE] = 1u << FILTER_DUE | 1u << FILTER_LISTING | 1u << FILTER_COVERED,
		[FILTER_DUE] = 1u << FILTER_ASKED | 1u << FILTER_IDLE | 1u << FILTER_COVERED,
		[FILTER_ASKED] = 1u << FILTER_IDLE | 1u << FILTER_DUE | 1u << FILTER_REFUSED,
		[FILTER_REFUSED] = 1u << FILTER_DUE | 1u << FILTER_IDLE | 1u << FILTER_COVERED,
		[FILTER_LISTING] = 1u << FILTER_IDLE | 1u << FILTER_DUE,
		[FILTER_COVERED] = 1u << FILTER_IDLE | 1u << FILTER_DUE,
	};

	g_assert(may_follow[filter->state] & 1u << next);
	subscriptions->n_in_state[filter->state]--;
	subscriptions->n_in_state[next]++;
	subscriptions->has_changed = true;
	filter->state = next;
}

/* ---- filters that overlap ---- */

static const Overlap *
get_overlap(const Subscriptions *subscriptions, const Filter *filter)
{
	static const Overlap none = {.cover = -1};
	size_t               i = (size_t) (filter - subscriptions->filters);

	return i < subscriptions->overlaps->len
	               ? &g_array_index(subscriptions->overlaps, Overlap, i)
	               : &none;
}

static bool
is_in_force(const Filter *filter)
{
	return filter->retry_ms == 0 && !filter->is_curtailed;
}

/* A service may list a retained message only for a subscription to its topic. */
static bool
is_covered(const Subscriptions *subscriptions, const Filter *filter)
{
	int cover = get_overlap(subscriptions, filter)->cover;

	return cover >= 0 && is_in_force(&subscriptions->filters[cover]) &&
	       (subscriptions->relay->sides[SIDE_REMOTE].terms.lists_retained ||
	        mqtt_filter_has_wildcard(vmq_bytes(filter->topic->filters[SIDE_REMOTE])));
}

static void
review_cover(Subscriptions *subscriptions, Filter *filter)
{
	if (filter->state == FILTER_ASKED || filter->state == FILTER_LISTING ||
	    is_covered(subscriptions, filter) == (filter->state == FILTER_COVERED))
		return;
	filter->retry_ms = 0;
	set_state(subscriptions, filter,
	          filter->state == FILTER_COVERED ? FILTER_DUE : FILTER_COVERED);
}

static bool
needs_id(const Subscriptions *subscriptions, const Filter *filter)
{
	return get_overlap(subscriptions, filter)->label != 0 && !subscriptions->avoids_labels &&
	       subscriptions->relay->sides[SIDE_REMOTE].terms.has_ids;
}

/* The Subscription Identifier of a filter; 0: none. */
static uint32_t
get_id(const Subscriptions *subscriptions, const Filter *filter)
{
	if (needs_id(subscriptions, filter))
		return get_overlap(subscriptions, filter)->label;
	return subscriptions->has_ids ? FOR_FILTER : 0;
}

uint32_t
subscriptions_read_label(const Subscriptions *subscriptions, const Message *message,
                         bool *may_be_outdone)
{
	return overlaps_read_label(subscriptions->overlaps, message, may_be_outdone);
}

/* ---- asking ---- */

void
subscriptions_renew(Subscriptions *subscriptions, int64_t now_ms)
{
	subscriptions->listing = LIST_AGAIN;
	for (unsigned i = 0; i < subscriptions->n_filters; i++) {
		Filter *filter = &subscriptions->filters[i];

		if (filter->state == FILTER_IDLE ||
		    (filter->state == FILTER_REFUSED &&
		     (filter->n_failures == 0 || now_ms >= filter->at_ms)))
			set_state(subscriptions, filter, FILTER_DUE);
	}
}

void
subscriptions_renew_without_list(Subscriptions *subscriptions, int64_t now_ms)
{
	subscriptions_renew(subscriptions, now_ms);
	subscriptions->listing = LIST_NEVER;
}

void
subscriptions_retry_now(Subscriptions *subscriptions)
{
	for (unsigned i = 0; i < subscriptions->n_filters; i++)
		if (subscriptions->filters[i].state == FILTER_REFUSED)
			subscriptions->filters[i].at_ms = 0;
}

/* Packet identifiers count down from the highest, and those of messages begin with the lowest. */
static uint16_t
get_packet_id(unsigned i)
{
	return (uint16_t) (UINT16_MAX - i % UINT16_MAX);
}

/* Of the messages that come only for a question, only the answer has the retain flag. */
static void
send_subscribe(const Subscriptions *subscriptions, unsigned i, const char *filter, uint8_t qos,
               uint32_t id, Listing listing)
{
	RelaySide       *side = &subscriptions->relay->sides[subscriptions->side];
	bool             is_local = subscriptions->side == SIDE_LOCAL;
	uint8_t          protocol = is_local ? MQTT_V5 : side->terms.protocol;
	Buf              filters = {0}, properties = {0};
	MqttSubscription wanted = {.filter = vmq_bytes(filter),
	                           .no_local = true,
	                           .retain_as_published = id != FOR_QUESTION};

	if (id != 0)
		mqtt_property_append_varint(&properties, MQTT_PROP_SUBSCRIPTION_ID, id);
	if (listing == LIST_WITH_QOS0)
		mqtt_subscribe_append(&filters, protocol, &wanted);
	wanted.qos = qos;
	wanted.retain_handling = listing == LIST_AGAIN ? 0 : listing == LIST_NEVER ? 2 : 1;
	mqtt_subscribe_append(&filters, protocol, &wanted);
	mqtt_encode_subscribe(&side->out, protocol,
	                      &(MqttSubscribe){.packet_id = get_packet_id(i),
	                                       .filters = buf_bytes(&filters),
	                                       .properties.raw = buf_bytes(&properties)});
	buf_free(&properties);
	buf_free(&filters);
}

/* Such a filter is asked for nevertheless, as a service may raise its limits. */
static void
check_limit(const Subscriptions *subscriptions, Filter *filter, size_t value, uint32_t limit,
            const char *unit)
{
	if (limit == 0 || value <= limit || filter->was_warned_of)
		return;
	filter->was_warned_of = true;
	vmq_warn("bridge", "%s: the service allows %u %s, so it may refuse filter=%s",
	         subscriptions->relay->name, limit, unit, filter->topic->filters[SIDE_REMOTE]);
}

static void
check_limits(Subscriptions *subscriptions, unsigned i)
{
	const BrokerTerms *terms = &subscriptions->relay->sides[subscriptions->side].terms;
	Filter            *filter = &subscriptions->filters[i];
	VmqBytes           text = vmq_bytes(filter->topic->filters[subscriptions->side]);

	check_limit(subscriptions, filter, text.size, terms->max_topic_size, "bytes in a topic");
	check_limit(subscriptions, filter, mqtt_topic_levels(text), terms->max_topic_levels,
	            "levels in a topic");
	check_limit(subscriptions, filter, i + 1, terms->max_subscriptions, "subscriptions");
}

static void
ask(Subscriptions *subscriptions, unsigned i, int64_t now_ms)
{
	RelaySide *side = &subscriptions->relay->sides[subscriptions->side];
	Filter    *filter = &subscriptions->filters[i];
	bool       is_local = subscriptions->side == SIDE_LOCAL;
	uint8_t    max_qos = is_local ? 2 : side->terms.max_qos;

	check_limits(subscriptions, i);
	filter->listing = is_local ? LIST_IF_NEW : subscriptions->listing;
	filter->qos = MIN(filter->topic->qos, max_qos);
	if (now_ms < filter->lowered_until_ms)
		filter->qos = MIN(filter->qos, 1);
	send_subscribe(subscriptions, i, filter->topic->filters[subscriptions->side], filter->qos,
	               get_id(subscriptions, filter), filter->listing);
	filter->at_ms = is_local ? INT64_MAX : now_ms + ANSWER_MS;
	filter->wait = WAIT_SUBACK;
	set_state(subscriptions, filter, FILTER_ASKED);
}

/* ---- lists with QoS 0 ---- */

static bool
can_overflow(const Subscriptions *subscriptions, const Filter *filter)
{
	const char *text = filter->topic->filters[subscriptions->side];

	return filter->qos > 0 && mqtt_filter_has_wildcard(vmq_bytes(text)) &&
	       subscriptions_find_qos(subscriptions, text) == filter->qos;
}

bool
subscriptions_list_all(Subscriptions *subscriptions, int64_t now_ms)
{
	if (now_ms < subscriptions->no_list_until_ms)
		return false;
	for (unsigned i = 0; i < subscriptions->n_filters; i++) {
		Filter     *filter = &subscriptions->filters[i];
		const char *text = filter->topic->filters[subscriptions->side];

		if (filter->state != FILTER_IDLE || !can_overflow(subscriptions, filter))
			continue;
		send_subscribe(subscriptions, i, text, filter->qos, get_id(subscriptions, filter),
		               LIST_WITH_QOS0);
		set_state(subscriptions, filter, FILTER_LISTING);
	}
	return subscriptions->n_in_state[FILTER_LISTING] > 0;
}

Lists
subscriptions_count_lists(const Subscriptions *subscriptions, VmqBytes topic)
{
	Lists lists = {0};

	for (unsigned i = 0; i < subscriptions->n_filters; i++) {
		const Filter *filter = &subscriptions->filters[i];

		if (filter->state == FILTER_REFUSED || filter->state == FILTER_COVERED ||
		    !vmq_filter_matches(filter->topic->filters[subscriptions->side], topic))
			continue;
		lists.n_first++;
		lists.n_second += can_overflow(subscriptions, filter);
		lists.n_unanswered += filter->state == FILTER_LISTING;
	}
	return lists;
}

/* Unless the last of its two subscriptions is granted, the filter is asked for in the usual way. */
static void
answer_list(Subscriptions *subscriptions, Filter *filter, VmqBytes reasons)
{
	VmqReason last = reasons.data[reasons.size - 1];

	subscriptions->n_list_closes = 0;
	set_state(subscriptions, filter,
	          last == 0 || vmq_reason_is_failure(last) ? FILTER_DUE : FILTER_IDLE);
}

static void
blame_list(Subscriptions *subscriptions, int64_t now_ms)
{
	if (++subscriptions->n_list_closes < FAILURES)
		return;
	subscriptions->no_list_until_ms = now_ms + COSTLY_MAX_MS;
	vmq_warn("bridge",
	         "%s: the other broker closes the connection when it is asked for a list with QoS "
	         "0; "
	         "retained messages that overflow its queue may be missing here",
	         subscriptions->relay->name);
}

/* ---- refusals ---- */

static void
refuse(Subscriptions *subscriptions, Filter *filter, const char *why, int64_t now_ms)
{
	Relay      *relay = subscriptions->relay;
	const char *text = filter->topic->filters[subscriptions->side];
	const char *who = relay_side_name(subscriptions->side);
	bool        is_costly = filter->n_failures > 0;

	if (filter->retry_ms == 0)
		vmq_error("bridge",
		          "%s: %s refuses the subscription to %s: %s; its messages are not "
		          "forwarded, and the bridge keeps asking",
		          relay->name, who, text, why);
	g_free(relay->problem);
	relay->problem = g_strdup_printf("%s refuses the subscription to %s: %s", who, text, why);
	filter->retry_ms = is_costly ? CLAMP(2 * filter->retry_ms, COSTLY_MIN_MS, COSTLY_MAX_MS)
	                             : CLAMP(2 * filter->retry_ms, RETRY_MIN_MS, RETRY_MAX_MS);
	filter->at_ms = now_ms + filter->retry_ms;
	filter->lowered_until_ms = 0;
	set_state(subscriptions, filter, FILTER_REFUSED);
}

/* The filter has got no SUBACK. It goes to the state `otherwise` if it is not refused by that. */
static void
fail(Subscriptions *subscriptions, Filter *filter, unsigned n_failures, FilterState otherwise,
     int64_t now_ms)
{
	filter->n_failures = MIN(filter->n_failures + n_failures, FAILURES);
	if (filter->n_failures == FAILURES && needs_id(subscriptions, filter)) {
		subscriptions->avoids_labels = true;
		filter->n_failures = 1;
	}
	if (filter->n_failures == FAILURES && filter->qos < 2) {
		refuse(subscriptions, filter, "it closes the connection, or does not answer",
		       now_ms);
		return;
	}
	if (filter->n_failures == FAILURES)
		filter->lowered_until_ms = now_ms + COSTLY_MAX_MS;
	set_state(subscriptions, filter, otherwise);
}

/* A slow line is no silence, so the time only runs out at a broker that has answered a later packet. */
static bool
is_ignored(const Subscriptions *subscriptions, Filter *filter, int64_t now_ms)
{
	if (filter->wait == WAIT_SUBACK && now_ms >= filter->at_ms) {
		filter->ping = relay_ping(subscriptions->relay, subscriptions->side);
		filter->wait = WAIT_PINGRESP;
	}
	if (filter->wait == WAIT_PINGRESP &&
	    relay_has_passed(subscriptions->relay, subscriptions->side, filter->ping)) {
		filter->at_ms = now_ms + (filter->is_slow ? SLOW_ANSWER_MS : ANSWER_MS);
		filter->wait = WAIT_LAST;
	}
	return filter->wait == WAIT_LAST && now_ms >= filter->at_ms;
}

void
subscriptions_pump(Subscriptions *subscriptions, bool is_line_free, int64_t now_ms)
{
	bool has_doubt = false;

	if (!subscriptions->has_changed &&
	    subscriptions->n_in_state[FILTER_IDLE] + subscriptions->n_in_state[FILTER_COVERED] ==
	            subscriptions->n_filters)
		return;
	subscriptions->has_changed = false;
	for (unsigned i = 0; i < subscriptions->n_filters; i++) {
		Filter *filter = &subscriptions->filters[i];

		if (filter->state == FILTER_ASKED && is_ignored(subscriptions, filter, now_ms)) {
			filter->n_overdue++;
			filter->n_stale = 0;
			fail(subscriptions, filter, FAILURES, FILTER_DUE, now_ms);
		}
		if (filter->state == FILTER_REFUSED && now_ms >= filter->at_ms)
			set_state(subscriptions, filter, FILTER_DUE);
		review_cover(subscriptions, filter);
		has_doubt |= filter->n_failures > 0 &&
		             (filter->state == FILTER_DUE || filter->state == FILTER_ASKED);
	}
	for (unsigned i = 0; i < subscriptions->n_filters; i++) {
		if (has_doubt && (!is_line_free || subscriptions->n_in_state[FILTER_ASKED] > 0))
			return;
		if (subscriptions->filters[i].state == FILTER_DUE)
			ask(subscriptions, i, now_ms);
	}
}

/*
 * A SUBACK has come for a SUBSCRIBE that was given up, so the broker is slow, not silent. False: the last one
 * had a lower QoS, or brought no list, so the filter is asked for again.
 */
static bool
take_late(Subscriptions *subscriptions, Filter *filter, VmqReason reason)
{
	unsigned n_later = filter->n_overdue - (filter->state != FILTER_ASKED);

	filter->is_slow = true;
	filter->n_overdue = filter->n_failures = 0;
	filter->lowered_until_ms = 0;
	if (reason <= filter->qos && filter->listing == subscriptions->listing)
		return true;
	filter->n_stale = n_later;
	if (filter->state != FILTER_DUE)
		set_state(subscriptions, filter, FILTER_DUE);
	return false;
}

void
subscriptions_answer(Subscriptions *subscriptions, const MqttSuback *suback, int64_t now_ms)
{
	unsigned i = UINT16_MAX - suback->packet_id;

	if (i >= subscriptions->n_filters || suback->reasons.size == 0)
		return;
	if (subscriptions->filters[i].state == FILTER_LISTING) {
		answer_list(subscriptions, &subscriptions->filters[i], suback->reasons);
		return;
	}

	Filter     *filter = &subscriptions->filters[i];
	VmqReason   reason = suback->reasons.data[0];
	const char *text = filter->topic->filters[subscriptions->side];

	if (filter->n_stale > 0) {
		filter->n_stale--;
		return;
	}

	bool is_late = filter->n_overdue > 0 && filter->state != FILTER_IDLE &&
	               !vmq_reason_is_failure(reason) &&
	               (filter->state != FILTER_ASKED || reason > filter->qos);

	if (is_late ? !take_late(subscriptions, filter, reason) : filter->state != FILTER_ASKED)
		return;
	filter->n_failures = filter->n_overdue = 0;
	if (vmq_reason_is_failure(reason)) {
		refuse(subscriptions, filter, vmq_reason_name(reason), now_ms);
		return;
	}
	if (now_ms < filter->lowered_until_ms)
		vmq_warn_limited(
			COSTLY_MAX_MS, "bridge",
			"%s: the other broker took the subscription to %s only with QoS 1; "
			"if it has no QoS 2, set max_qos: 1",
			subscriptions->relay->name, text);
	if (filter->retry_ms != 0)
		vmq_info("bridge", "%s: %s now accepts the subscription to %s",
		         subscriptions->relay->name, relay_side_name(subscriptions->side), text);
	filter->retry_ms = 0;
	filter->is_curtailed =
		reason < MIN(filter->topic->qos,
	                     subscriptions->relay->sides[subscriptions->side].terms.max_qos);
	subscriptions->n_grants++;
	set_state(subscriptions, filter, FILTER_IDLE);
}

bool
subscriptions_end(Subscriptions *subscriptions, bool is_closed, int64_t now_ms)
{
	bool is_listing = subscriptions->n_in_state[FILTER_LISTING] > 0;
	bool has_suspect = is_closed && (is_listing || subscriptions->n_in_state[FILTER_ASKED] > 0);

	if (is_closed && is_listing)
		blame_list(subscriptions, now_ms);
	subscriptions->has_ids = false;
	for (unsigned i = 0; i < subscriptions->n_filters; i++) {
		Filter *filter = &subscriptions->filters[i];

		filter->n_overdue = filter->n_stale = 0;
		if (filter->state == FILTER_ASKED && is_closed)
			fail(subscriptions, filter, 1, FILTER_IDLE, now_ms);
		else if (filter->state != FILTER_IDLE && filter->state != FILTER_REFUSED)
			set_state(subscriptions, filter, FILTER_IDLE);
	}
	return has_suspect;
}

/* ---- questions ---- */

bool
subscriptions_are_none(const Subscriptions *subscriptions)
{
	return subscriptions->n_filters == 0;
}

bool
subscriptions_are_busy(const Subscriptions *subscriptions)
{
	return subscriptions->n_in_state[FILTER_DUE] + subscriptions->n_in_state[FILTER_ASKED] > 0;
}

unsigned
subscriptions_count_refused(const Subscriptions *subscriptions)
{
	unsigned n = 0;

	for (unsigned i = 0; i < subscriptions->n_filters; i++)
		n += subscriptions->filters[i].retry_ms != 0;
	return n;
}

unsigned
subscriptions_count(const Subscriptions *subscriptions)
{
	return subscriptions->n_filters;
}

char **
subscriptions_list(const Subscriptions *subscriptions)
{
	char **texts = g_new0(char *, subscriptions->n_filters + 1);

	for (unsigned i = 0; i < subscriptions->n_filters; i++)
		texts[i] = g_strdup(subscriptions->filters[i].topic->filters[subscriptions->side]);
	return texts;
}

/* Of equal filters, the last one has replaced the others. */
static const Filter *
find_filter(const Subscriptions *subscriptions, const char *text)
{
	for (unsigned i = subscriptions->n_filters; i-- > 0;)
		if (subscriptions->filters[i].state != FILTER_COVERED &&
		    g_str_equal(subscriptions->filters[i].topic->filters[subscriptions->side],
		                text))
			return &subscriptions->filters[i];
	return NULL;
}

int
subscriptions_find_qos(const Subscriptions *subscriptions, const char *text)
{
	const Filter *filter = find_filter(subscriptions, text);

	return filter != NULL ? filter->qos : -1;
}

uint8_t
subscriptions_match_qos(const Subscriptions *subscriptions, const char *topic)
{
	uint8_t qos = 0;

	for (unsigned i = 0; i < subscriptions->n_filters; i++) {
		const Filter *filter = &subscriptions->filters[i];

		if (vmq_filter_matches(filter->topic->filters[subscriptions->side],
		                       vmq_bytes(topic)))
			qos = MAX(qos, filter->qos);
	}
	return qos;
}

/* ---- further subscriptions ---- */

void
subscriptions_add_extra(const Subscriptions *subscriptions, unsigned number, const char *filter,
                        uint8_t qos, Purpose purpose)
{
	const Filter *own = purpose == FOR_FILTER ? find_filter(subscriptions, filter) : NULL;
	uint32_t      id = subscriptions->has_ids ? purpose : 0;

	send_subscribe(subscriptions, subscriptions->n_filters + number, filter, qos,
	               own != NULL ? get_id(subscriptions, own) : id, LIST_AGAIN);
}

void
subscriptions_identify(Subscriptions *subscriptions, unsigned number)
{
	if (subscriptions->has_ids || !subscriptions->relay->sides[SIDE_REMOTE].terms.has_ids)
		return;
	subscriptions->has_ids = true;
	for (unsigned i = 0; i < subscriptions->n_filters; i++) {
		const Filter *filter = &subscriptions->filters[i];

		if (filter->state != FILTER_REFUSED && filter->state != FILTER_COVERED &&
		    !needs_id(subscriptions, filter))
			send_subscribe(subscriptions, subscriptions->n_filters + number + i,
			               filter->topic->filters[SIDE_REMOTE], filter->qos, FOR_FILTER,
			               LIST_IF_NEW);
	}
}

unsigned
subscriptions_read_purposes(const Message *message)
{
	VmqBytes     rest = message->properties;
	MqttProperty property;
	unsigned     purposes = 0;

	while (mqtt_property_next(&rest, &property))
		if (property.id == MQTT_PROP_SUBSCRIPTION_ID)
			purposes |= property.number == FOR_QUESTION ? FOR_QUESTION : FOR_FILTER;
	return purposes;
}

void
subscriptions_remove_extra(const Subscriptions *subscriptions, unsigned number,
                           const char *const *filters, unsigned n_filters)
{
	RelaySide *side = &subscriptions->relay->sides[subscriptions->side];
	Buf        encoded = {0};

	for (unsigned i = 0; i < n_filters; i++)
		mqtt_unsubscribe_append(&encoded, vmq_bytes(filters[i]));
	mqtt_encode_unsubscribe(
		&side->out, side->terms.protocol,
		&(MqttUnsubscribe){.packet_id = get_packet_id(subscriptions->n_filters + number),
	                           .filters = buf_bytes(&encoded)});
	buf_free(&encoded);
}

unsigned
subscriptions_read_extra(const Subscriptions *subscriptions, uint16_t packet_id)
{
	return (2u * UINT16_MAX - packet_id - subscriptions->n_filters) % UINT16_MAX;
}

/* ---- subscriptions that are no longer needed ---- */

unsigned
subscriptions_count_grants(const Subscriptions *subscriptions)
{
	return subscriptions->n_grants;
}

void
subscriptions_list_covered(const Subscriptions *subscriptions, GPtrArray *filters)
{
	for (unsigned i = 0; i < subscriptions->n_filters; i++) {
		char *text = subscriptions->filters[i].topic->filters[SIDE_REMOTE];

		if (subscriptions->filters[i].state == FILTER_COVERED &&
		    subscriptions_find_qos(subscriptions, text) < 0)
			g_ptr_array_add(filters, text);
	}
}

bool
subscriptions_may_need(const Subscriptions *subscriptions, const char *other)
{
	for (unsigned i = 0; i < subscriptions->n_filters; i++)
		if (subscriptions->filters[i].state == FILTER_REFUSED &&
		    overlaps_share_topic(subscriptions->filters[i].topic->filters[SIDE_REMOTE],
		                         other))
			return true;
	return false;
}

void
subscriptions_remove(const Subscriptions *subscriptions, const GPtrArray *filters)
{
	for (guint i = 0; i < filters->len; i += SERVICE_FILTERS)
		subscriptions_remove_extra(subscriptions,
		                           2 * subscriptions->n_filters + FIRST_OWN_NUMBER +
		                                   i / SERVICE_FILTERS,
		                           (const char *const *) filters->pdata + i,
		                           MIN(SERVICE_FILTERS, filters->len - i));
}
