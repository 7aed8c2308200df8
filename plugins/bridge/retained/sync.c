/* SPDX-License-Identifier: Apache-2.0 */
/* sync.c - makes the retained messages of both brokers agree, once on each connection */
#include "retained/sync.h"

#include "forward/tag.h"
#include "retained/proof.h"
#include "retained/questions.h"
#include "retained/relist.h"
#include "retained/search.h"
#include "retained/stale_filters.h"

#include <vibemq/log.h>
#include <vibemq/loop.h>

/* If the connection ends so soon after the last message, that may be the reason. */
#define LINGER_MS 2000

/* Questions that have timed out are asked again after this time, which doubles up to the second. */
#define RETRY_MIN_MS 2000
#define RETRY_MAX_MS 3600000

/* A topic that is new here may be live, so it adds only this to the quiet time of a list. */
#define NEW_TOPIC_MS 20

#define KEYS_AT_ONCE 1000

/* In the order of sync.h. */
typedef enum {
	SYNC_OFF,
	SYNC_QUEUE_THERE,
	SYNC_EARLY_SCAN, /* these four last until a long queue there is over */
	SYNC_EARLY_QUEUE_HERE,
	SYNC_EARLY_SEND,
	SYNC_BACKLOG,
	SYNC_LIST,
	SYNC_RELIST,
	SYNC_SCAN,
	SYNC_ASK,
	SYNC_QUEUE_HERE,
	SYNC_SEND,
	SYNC_RESEND,
	SYNC_LINGER,
	SYNC_DONE,
} Phase;

struct Sync {
	const RemoteSettings *settings;
	VmqHost              *host;
	Relay                *relay;
	Gate                 *gates[N_SIDES];
	Subscriptions        *remote;
	Notes                *notes;
	Mirror               *mirror;
	Proof                *proof;
	Questions            *questions;
	StaleFilters         *stale_filters;
	Crossings            *crossings;
	Search                search;
	Relist                relist;
	Phase                 phase;
	int64_t               since_ms; /* the phase began, or in a list the quiet time */
	int64_t               topic_ms; /* the last further topic of a list came */
	int64_t               retry_ms;
	Probe                 probes[N_SIDES];
	bool                  has_queue; /* the session there may have messages from before */
	bool                  may_clear; /* what was not listed is to be asked for */
	bool is_interrupted; /* SYNC_SEND has sent something, and SYNC_DONE is not reached */
	VmqRetainedScan *scan;
	guint            next; /* SYNC_SCAN: of the topics; later: of `found`, and then `doubts` */
	GPtrArray       *found, *doubts; /* VmqMsg that the scan has found; keys that it has not */
	GByteArray      *topic;          /* only used during a call */
};

/* These know nothing that must be kept but what is in the notes. */
static void
make_helpers(Sync *sync)
{
	g_clear_pointer(&sync->proof, proof_free);
	g_clear_pointer(&sync->questions, questions_free);
	g_clear_pointer(&sync->stale_filters, stale_filters_free);
	sync->stale_filters = stale_filters_new(sync->relay, sync->remote, sync->notes);
	sync->proof = proof_new(sync->settings, sync->relay, sync->remote, sync->notes);
	sync->questions = questions_new(sync->relay, sync->gates[SIDE_REMOTE], sync->remote,
	                                sync->notes, sync->mirror, sync->crossings);
	sync->search = (Search){sync->relay,  sync->gates[SIDE_REMOTE], &sync->probes[SIDE_REMOTE],
	                        sync->mirror, sync->crossings,          sync->questions};
}

Sync *
sync_new(VmqHost *host, const RemoteSettings *settings, Relay *relay, Gate *const gates[N_SIDES],
         Subscriptions *remote)
{
	Sync *sync = g_new0(Sync, 1);

	sync->host = host;
	sync->relay = relay;
	memcpy((void *) sync->gates, (const void *) gates, sizeof(sync->gates));
	sync->remote = remote;
	sync->settings = settings;
	sync->notes = notes_new(host, settings);
	sync->mirror = mirror_new(sync->notes);
	sync->topic = g_byte_array_new();
	sync->crossings = crossings_new();
	make_helpers(sync);
	return sync;
}

void
sync_free(Sync *sync)
{
	if (sync == NULL)
		return;
	sync_end(sync, false);
	proof_free(sync->proof);
	questions_free(sync->questions);
	stale_filters_free(sync->stale_filters);
	crossings_free(sync->crossings);
	mirror_free(sync->mirror);
	notes_free(sync->notes);
	g_byte_array_unref(sync->topic);
	g_free(sync);
}

static void
enter(Sync *sync, Phase phase, int64_t now_ms)
{
	g_assert(phase == (sync->phase == SYNC_DONE ? SYNC_SCAN : sync->phase + 1) ||
	         (phase == SYNC_LIST && sync->phase < SYNC_LIST));
	sync->phase = phase;
	sync->since_ms = sync->topic_ms = now_ms;
	sync->next = 0;
	for (SideName side = 0; side < N_SIDES; side++)
		probe_restart(&sync->probes[side]);
}

static void
free_lists(Sync *sync)
{
	g_clear_pointer(&sync->scan, vmq_retained_scan_free);
	g_clear_pointer(&sync->found, g_ptr_array_unref);
	g_clear_pointer(&sync->doubts, g_ptr_array_unref);
}

static void
note_list(Sync *sync)
{
	if (!subscriptions_are_none(sync->remote))
		mirror_begin_list(sync->mirror, !gate_awaits_pubrel(sync->gates[SIDE_LOCAL]));
}

static void
begin_list(Sync *sync, int64_t now_ms)
{
	enter(sync, SYNC_LIST, now_ms);
	free_lists(sync);
	mirror_end_queue_there(sync->mirror);
	subscriptions_renew(sync->remote, now_ms);
	note_list(sync);
}

static const BrokerTerms *
terms_there(const Sync *sync)
{
	return &sync->relay->sides[SIDE_REMOTE].terms;
}

static void
begin_relist(Sync *sync, int64_t now_ms)
{
	enter(sync, SYNC_RELIST, now_ms);
	if (relist_is_needed(&sync->relist, terms_there(sync)) &&
	    subscriptions_list_all(sync->remote, now_ms)) {
		relist_begin(&sync->relist);
		note_list(sync);
	}
}

static void
lose_session(Sync *sync)
{
	mirror_lose_session(sync->mirror);
	relist_lose_session(&sync->relist);
}

bool
sync_may_connect(Sync *sync, int64_t now_ms)
{
	return proof_may_connect(sync->proof, now_ms);
}

void
sync_answered(Sync *sync, bool is_new)
{
	proof_answered(sync->proof, is_new);
}

bool
sync_begin(Sync *sync, bool has_session, int64_t now_ms)
{
	bool has_filters = !subscriptions_are_none(sync->remote);

	memset(sync->probes, 0, sizeof(sync->probes));
	mirror_begin(sync->mirror, sync->is_interrupted, terms_there(sync));
	notes_begin(sync->notes, !sync->settings->is_clean && has_filters);
	if (!has_session)
		lose_session(sync);
	proof_begin(sync->proof, has_session);
	questions_begin(sync->questions, has_session, now_ms);
	stale_filters_begin(sync->stale_filters, has_session);
	sync->retry_ms = RETRY_MIN_MS;
	sync->may_clear = false;
	sync->has_queue = has_session && has_filters;
	enter(sync, SYNC_QUEUE_THERE, now_ms);
	return has_session && !proof_is_in_doubt(sync->proof);
}

void
sync_withdraw(Sync *sync)
{
	questions_withdraw(sync->questions);
}

bool
sync_end(Sync *sync, bool is_closed)
{
	bool has_suspect = questions_end(sync->questions, is_closed);

	has_suspect |= proof_end(sync->proof, is_closed);
	has_suspect |= stale_filters_end(sync->stale_filters, is_closed);
	if (sync->phase != SYNC_OFF)
		mirror_end(sync->mirror);
	relist_end(&sync->relist, false);
	search_end(&sync->search);
	free_lists(sync);
	sync->phase = SYNC_OFF;
	return has_suspect;
}

void
sync_forget(Sync *sync)
{
	g_assert(sync->phase == SYNC_OFF);
	mirror_free(sync->mirror);
	sync->mirror = mirror_new(sync->notes);
	sync->is_interrupted = false;
	make_helpers(sync);
}

void
sync_inherit(Sync *sync, Sync *old)
{
	Mirror *unused = sync->mirror;
	Notes  *its_notes = sync->notes;

	g_assert(sync->phase == SYNC_OFF && old->phase == SYNC_OFF);
	sync->mirror = old->mirror;
	sync->notes = old->notes;
	sync->relist = old->relist;
	old->mirror = unused;
	old->notes = its_notes;
	make_helpers(sync);
	make_helpers(old);
}

/* ---- messages that pass ---- */

static bool
goes_out(const Sync *sync, const char *key)
{
	return topics_match(sync->relay->topics, SIDE_LOCAL, vmq_bytes(key));
}

static void
prolong_list(Sync *sync, int64_t now_ms)
{
	sync->since_ms = sync->topic_ms = now_ms;
}

/* Live topics never run out. Unlike those of a list they come seldom, and leave round trips free. */
static void
take_new_topic(Sync *sync, int64_t now_ms)
{
	sync->since_ms = CLAMP(sync->since_ms + NEW_TOPIC_MS, now_ms - 2 * QUIET_MS, now_ms);
	sync->topic_ms = now_ms;
	if (probe_is_on_its_way(&sync->probes[SIDE_REMOTE], sync->relay, SIDE_REMOTE))
		probe_void(&sync->probes[SIDE_REMOTE]);
}

static bool
defer(Sync *sync, const Message *message)
{
	Deferral deferral = relist_defer(&sync->relist, message);

	if (deferral == DEFERRAL_NO_ROOM) {
		vmq_counter_add(sync->relay->n_undeferred, 1);
		vmq_warn_limited(
			10000, "bridge",
			"%s: the second list of retained messages brings over %d MiB; the rest "
			"is forwarded at once, so one that is also queued can arrive twice",
			sync->relay->name, MAX_DEFERRED_MIB);
	}
	if (deferral == DEFERRAL_KEPT) /* so a note that is there later is of a later change */
		notes_replace_pending(sync->notes, message->key);
	return deferral == DEFERRAL_KEPT;
}

/* A change here may still wait in the queue for the bridge. */
static void
forward_one(Sync *sync, const Message *deferred, int64_t now_ms)
{
	g_autoptr(VmqMsg) here = notes_look_up(deferred->key);

	if (notes_is_pending(sync->notes, deferred->key, here))
		return;
	mirror_received(sync->mirror, deferred);
	gate_put(sync->gates[SIDE_REMOTE], deferred, now_ms);
}

/* A message without the retain flag replaces none that is deferred, and must not pass it. */
static void
forward_before(Sync *sync, const Message *live, int64_t now_ms)
{
	if (sync->relist.state != RELIST_DEFERRING ||
	    !topics_translate(sync->relay->topics, SIDE_REMOTE, live->topic, sync->topic))
		return;

	g_autofree char *key = g_strndup((const char *) sync->topic->data, sync->topic->len);
	const Message   *deferred = g_hash_table_lookup(sync->relist.deferred, key);

	if (deferred != NULL)
		forward_one(sync, deferred, now_ms);
	relist_replace(&sync->relist, key);
}

bool
sync_is_listing(const Sync *sync)
{
	return sync->phase == SYNC_LIST || sync->relist.state != RELIST_NONE;
}

/* False: this broker needs it not. */
static bool
take_listed(Sync *sync, const Message *message, int64_t now_ms)
{
	Lists lists = subscriptions_count_lists(sync->remote, message->topic);
	bool  is_known = mirror_knows(sync->mirror, message->key);

	if (sync->phase == SYNC_RELIST) {
		Relisted kind = relist_take(&sync->relist, message, terms_there(sync), lists);

		if (kind == RELISTED_COPY)
			prolong_list(sync, now_ms);
		if (kind != RELISTED_FIRST)
			return kind == RELISTED_LIVE;
		mirror_unlist(sync->mirror, message->key);
	}
	if (message->payload.size == 0)
		return true;

	bool   is_first;
	Listed listed = mirror_listed(sync->mirror, message, goes_out(sync, message->key),
	                              lists.n_first, &is_first);

	if (is_first && is_known)
		prolong_list(sync, now_ms);
	else if (is_first)
		take_new_topic(sync, now_ms);
	return listed == LISTED_NEW && !defer(sync, message);
}

void
sync_count(Sync *sync, SideName from, const Message *message)
{
	relay_open(sync->relay, from, message);
	probe_count(&sync->probes[from], sync->relay, from, message);
	if (from == SIDE_REMOTE)
		questions_count(sync->questions, message);
}

/* A retained message goes out. One that has been replaced here gets the lowest stamp. */
static void
note_sent(Sync *sync, Message *message, int64_t now_ms)
{
	mirror_sent(sync->mirror, message);
	if (!notes_comes_in(sync->notes, vmq_bytes(message->key)))
		return;

	g_autoptr(VmqMsg) here = notes_look_up(message->key);

	crossings_sent(sync->crossings, message, now_ms);
	if (message->payload.size > 0)
		message->stamp = notes_digest(here) == message_digest(message->payload)
		                         ? vmq_msg_get_stamp(here)
		                         : 1;
}

bool
sync_pass(Sync *sync, SideName from, Message *message, int64_t now_ms)
{
	if (from == SIDE_REMOTE) {
		if (message->key != NULL && sync_is_listing(sync))
			message->stamp = tag_read(sync->settings->client_id, message);
		if (sync->has_queue || sync->phase > SYNC_QUEUE_THERE) {
			proof_settle(sync->proof);
			if (message->key != NULL)
				proof_mark(sync->proof, now_ms);
		}
		if (sync->phase <= SYNC_LIST)
			relist_count(&sync->relist, message, sync->phase == SYNC_LIST);
		if (!questions_pass(sync->questions, message))
			return false;
		if (message->key == NULL)
			forward_before(sync, message, now_ms);
	}
	if (message->key == NULL)
		return true;
	if (from == SIDE_LOCAL) {
		relist_replace(&sync->relist, message->key);
		note_sent(sync, message, now_ms);
		return true;
	}
	if (sync->phase < SYNC_LIST && goes_out(sync, message->key) &&
	    mirror_is_left_over(sync->mirror, message,
	                        subscriptions_count_lists(sync->remote, message->topic).n_first))
		return false;
	if (sync_is_listing(sync) && !message->dup && !take_listed(sync, message, now_ms))
		return false;
	relist_replace(&sync->relist, message->key);
	mirror_received(sync->mirror, message);
	crossings_received(sync->crossings, message, now_ms);
	return true;
}

void
sync_answer(Sync *sync, const MqttPacket *packet, int64_t now_ms)
{
	proof_answer(sync->proof, packet, now_ms);
	questions_answer(sync->questions, packet);
}

void
sync_taken(Sync *sync, SideName from, const char *key, Digest payload, bool is_retained)
{
	if (from == SIDE_REMOTE) {
		mirror_taken_here(sync->mirror, key);
		return;
	}
	mirror_taken_there(sync->mirror, key, payload, is_retained);
	if (is_retained)
		crossings_taken(sync->crossings, key, payload, vmq_now_ms());
}

/* ---- the phases ---- */

static bool
is_queue_empty(Sync *sync, SideName side, int64_t now_ms)
{
	return probe_is_empty(&sync->probes[side], sync->relay, side, sync->gates[side], now_ms);
}

/* A session that nothing has proved by then is a new one. */
static bool
is_queue_there_over(Sync *sync, int64_t now_ms)
{
	if (sync->has_queue && now_ms - sync->since_ms < QUEUE_MS &&
	    (!is_queue_empty(sync, SIDE_REMOTE, now_ms) ||
	     (proof_is_in_doubt(sync->proof) && proof_is_waiting(sync->proof, now_ms))))
		return false;
	if (proof_is_in_doubt(sync->proof)) {
		vmq_info("bridge",
		         "%s: nothing proves that the other broker has kept the session, so no "
		         "retained "
		         "message counts as cleared there",
		         sync->relay->name);
		lose_session(sync);
		proof_settle(sync->proof);
		sync->has_queue = false;
	}
	return notes_are_safe(sync->notes);
}

/* Filters may be new, and cannot wait. A list would mix with the queue, but MQTT 3 always sends one. */
static void
begin_backlog(Sync *sync, int64_t now_ms)
{
	if (!sync->has_queue || is_queue_empty(sync, SIDE_REMOTE, now_ms)) {
		begin_list(sync, now_ms);
		return;
	}
	enter(sync, SYNC_EARLY_SCAN, now_ms);
	vmq_info("bridge",
	         "%s: the other broker has a long queue; messages pass, but its retained messages "
	         "are compared only when the queue is empty",
	         sync->relay->name);
	if (terms_there(sync)->protocol == MQTT_V5) {
		subscriptions_renew_without_list(sync->remote, now_ms);
	} else if (!notes_has_subscribed(sync->notes)) {
		subscriptions_renew(sync->remote, now_ms);
		note_list(sync);
	}
}

/* It has no deadline: nothing tells a queued message from a listed one, so a list would lose some. */
static bool
is_backlog_over(Sync *sync, int64_t now_ms)
{
	if (sync->phase <= SYNC_QUEUE_THERE || sync->phase > SYNC_BACKLOG)
		return false;
	if (sync->phase == SYNC_BACKLOG && now_ms - sync->since_ms >= LINGER_MS)
		sync->is_interrupted = false;
	if (now_ms - sync->since_ms >= QUEUE_MS) {
		sync->since_ms = now_ms;
		mirror_trim(sync->mirror, !gate_awaits_pubrel(sync->gates[SIDE_LOCAL]));
	}
	if (!subscriptions_are_busy(sync->remote))
		return is_queue_empty(sync, SIDE_REMOTE, now_ms);
	probe_restart(&sync->probes[SIDE_REMOTE]);
	return false;
}

static bool
is_list_over(Sync *sync, int64_t now_ms)
{
	if (subscriptions_are_none(sync->remote))
		return true;
	if (subscriptions_are_busy(sync->remote))
		prolong_list(sync, now_ms);
	if (now_ms - sync->since_ms < QUIET_MS) {
		probe_void(&sync->probes[SIDE_REMOTE]);
		return false;
	}
	/* A busy line ends it in time, as only questions prove something. A silent one does not. */
	if (!is_queue_empty(sync, SIDE_REMOTE, now_ms) &&
	    (now_ms - sync->topic_ms < QUIET_MS + QUEUE_MS ||
	     !probe_has_results(&sync->probes[SIDE_REMOTE])))
		return false;
	sync->may_clear = subscriptions_count_refused(sync->remote) == 0;
	if (terms_there(sync)->protocol < MQTT_V5 && sync->may_clear)
		notes_set_subscribed(sync->notes);
	return true;
}

/* Returns whether there were any. */
static bool
forward_deferred(Sync *sync, int64_t now_ms)
{
	g_autoptr(GHashTable) deferred = relist_take_deferred(&sync->relist);
	GHashTableIter all;
	void          *message;

	g_hash_table_iter_init(&all, deferred);
	while (g_hash_table_iter_next(&all, NULL, &message))
		forward_one(sync, message, now_ms);
	return g_hash_table_size(deferred) > 0;
}

/* This broker is to have what was deferred before its store is scanned. */
static bool
is_relist_over(Sync *sync, int64_t now_ms)
{
	if (sync->relist.state != RELIST_NONE && !is_list_over(sync, now_ms))
		return false;
	if (sync->relist.state == RELIST_DEFERRING && forward_deferred(sync, now_ms)) {
		prolong_list(sync, now_ms);
		return false;
	}
	relist_end(&sync->relist, true);
	mirror_end_lists(sync->mirror);
	return true;
}

/*
 * After a restart only the store tells what the bridge has brought. For a topic that also goes out, the
 * publisher does not tell that it is listed there: the bridge may have sent the message back.
 */
static void
on_found(VmqMsg *msg, void *data)
{
	Sync            *sync = data;
	g_autofree char *key = notes_key_of(msg);
	bool             is_out = goes_out(sync, key);

	if (sync->phase == SYNC_SCAN && mirror_has_earlier_session(sync->mirror)) {
		bool is_brought =
			notes_is_brought(sync->notes, msg) && notes_is_of_session(sync->notes, msg);

		if ((is_brought && !is_out) || notes_is_listed(sync->notes, key, msg))
			mirror_adopt(sync->mirror, key, msg);
	}
	if (!is_out)
		return;
	if (sync->phase == SYNC_SCAN)
		mirror_found_here(sync->mirror, key);
	g_ptr_array_add(sync->found, vmq_msg_ref(msg));
}

static void
on_note(VmqMsg *note, void *data)
{
	Sync            *sync = data;
	g_autofree char *key = notes_read_key(sync->notes, note);
	g_autoptr(VmqMsg) here = *key != '\0' ? notes_look_up(key) : NULL;

	if (*key != '\0' && here == NULL)
		g_ptr_array_add(sync->doubts, g_steal_pointer(&key));
}

/* A part of the scan: of each topic, and then of the notes. True: it is over. */
static bool
scan_some(Sync *sync)
{
	const GPtrArray *topics = sync->relay->topics;
	bool             adopts = sync->may_clear && mirror_has_earlier_session(sync->mirror);

	if (sync->found == NULL) {
		sync->found = g_ptr_array_new_with_free_func((GDestroyNotify) vmq_msg_unref);
		sync->doubts = g_ptr_array_new_with_free_func(g_free);
	}
	for (; sync->scan == NULL && sync->next < topics->len; sync->next++) {
		const Topic *topic = topics->pdata[sync->next];

		if (topic->is_from[SIDE_LOCAL] || adopts)
			sync->scan = vmq_retained_scan_new(sync->host, topic->filters[SIDE_LOCAL]);
	}
	if (sync->scan == NULL && sync->next++ == topics->len)
		sync->scan = notes_scan_pending(sync->notes);
	if (sync->scan == NULL) {
		mirror_list_doubts(sync->mirror, sync->doubts);
		return true;
	}
	if (!vmq_retained_scan_part(sync->scan, sync->next > topics->len ? on_note : on_found,
	                            sync))
		g_clear_pointer(&sync->scan, vmq_retained_scan_free);
	return false;
}

/* Without `msg` it clears the topic. */
static void
send_own(Sync *sync, SideName from, const char *key, const VmqMsg *msg, int64_t now_ms)
{
	uint8_t qos = MIN(topics_find_qos(sync->relay->topics, vmq_bytes(key)), 1);
	Message message = {.topic = vmq_bytes(key),
	                   .key = key,
	                   .expiry_s = VMQ_NO_EXPIRY,
	                   .qos = qos,
	                   .retain = true,
	                   .is_own = true};

	if (from == SIDE_LOCAL) {
		if (!topics_translate(sync->relay->topics, from, message.topic, sync->topic))
			return;
		message.topic = (VmqBytes){sync->topic->data, sync->topic->len};
	}
	if (msg != NULL) {
		message.payload = vmq_msg_get_payload(msg);
		message.properties = vmq_msg_get_properties(msg);
		message.expiry_s = vmq_msg_get_expiry_s(msg);
		message.qos = MIN(vmq_msg_get_qos(msg), qos);
	}
	if (from == SIDE_LOCAL)
		note_sent(sync, &message, now_ms);
	else
		mirror_received(sync->mirror, &message);
	sync->is_interrupted = true;
	gate_put(sync->gates[from], &message, now_ms);
}

static bool
may_send(const Sync *sync, const char *key, const VmqMsg *here)
{
	return !notes_would_stray(sync->notes, key, here) && !vmq_msg_is_withheld(here);
}

/* Whether a message that the other broker does not list may be there, and too large to be sent. */
static bool
may_be_hidden(const Sync *sync)
{
	return sync->settings->max_incoming_size != 0;
}

/* `found` is what the scan has found. A message that has replaced it goes the usual way. */
static void
compare(Sync *sync, const char *key, const VmqMsg *found, int64_t now_ms)
{
	g_autoptr(VmqMsg) msg = notes_look_up(key);
	Presence wanted = sync->phase == SYNC_RESEND ? THERE_EARLIER : THERE_MISSING;

	if (sync->phase == SYNC_EARLY_SEND && !notes_only_goes_out(sync->notes, key))
		return;
	if (msg != NULL && may_be_hidden(sync) && mirror_is_cleared_there(sync->mirror, key, msg))
		return;
	if (msg != NULL && questions_is_absent(sync->questions, key) &&
	    mirror_is_cleared_there(sync->mirror, key, msg)) {
		bool is_hidden = mirror_may_hide_own(sync->mirror, key);

		send_own(sync, SIDE_REMOTE, key, NULL, now_ms);
		if (is_hidden)
			send_own(sync, SIDE_LOCAL, key, NULL, now_ms);
		return;
	}
	if (msg == found && mirror_compare(sync->mirror, key, msg) == wanted &&
	    (msg == NULL || may_send(sync, key, msg)))
		send_own(sync, SIDE_LOCAL, key, msg, now_ms);
}

static bool
is_blocked(const Sync *sync)
{
	return gate_get_waiting_bytes(sync->gates[SIDE_LOCAL]) > 0 ||
	       (gate_awaits_room(sync->gates[SIDE_REMOTE]) && sync->phase != SYNC_EARLY_SEND) ||
	       gate_get_waiting_bytes(sync->gates[SIDE_REMOTE]) > 0;
}

/* True: all are compared. */
static bool
send_some(Sync *sync, int64_t now_ms)
{
	for (unsigned n = 0; n < KEYS_AT_ONCE && !is_blocked(sync); n++, sync->next++) {
		if (sync->next < sync->found->len) {
			g_autofree char *key = notes_key_of(sync->found->pdata[sync->next]);

			compare(sync, key, sync->found->pdata[sync->next], now_ms);
		} else if (sync->next - sync->found->len < sync->doubts->len) {
			compare(sync, sync->doubts->pdata[sync->next - sync->found->len], NULL,
			        now_ms);
		} else {
			return true;
		}
	}
	return false;
}

/* Asks for those of the next keys that may have been cleared. True: there are no more. */
static bool
ask_some(Sync *sync)
{
	guint n_found = sync->found->len,
	      n_keys = sync->may_clear && !may_be_hidden(sync) ? n_found + sync->doubts->len : 0;

	for (unsigned n = 0; n < KEYS_AT_ONCE && sync->next < n_keys; n++, sync->next++) {
		g_autofree char *key =
			sync->next < n_found ? notes_key_of(sync->found->pdata[sync->next])
					     : g_strdup(sync->doubts->pdata[sync->next - n_found]);
		g_autoptr(VmqMsg) msg =
			mirror_is_unlisted(sync->mirror, key) ? notes_look_up(key) : NULL;

		if (msg != NULL && mirror_is_cleared_there(sync->mirror, key, msg))
			questions_add(sync->questions, key);
	}
	return sync->next == n_keys;
}

/* Whether the present phase is over. */
static bool
work(Sync *sync, int64_t now_ms)
{
	switch (sync->phase) {
	case SYNC_QUEUE_THERE:
		return is_queue_there_over(sync, now_ms);
	case SYNC_LIST:
		return is_list_over(sync, now_ms);
	case SYNC_RELIST:
		return is_relist_over(sync, now_ms);
	case SYNC_EARLY_SCAN:
	case SYNC_SCAN:
		return scan_some(sync);
	case SYNC_ASK:
		return ask_some(sync) && questions_are_over(sync->questions);
	case SYNC_EARLY_QUEUE_HERE:
	case SYNC_QUEUE_HERE:
		return sync->found->len + sync->doubts->len == 0 ||
		       is_queue_empty(sync, SIDE_LOCAL, now_ms);
	case SYNC_EARLY_SEND:
	case SYNC_SEND:
		return send_some(sync, now_ms);
	case SYNC_RESEND:
		if (!send_some(sync, now_ms))
			return false;
		free_lists(sync);
		mirror_end_comparison(sync->mirror);
		return true;
	case SYNC_LINGER:
		return !sync->is_interrupted || now_ms - sync->since_ms >= LINGER_MS;
	default:
		return false;
	}
}

bool
sync_repeat(Sync *sync, int64_t now_ms)
{
	if (sync->phase != SYNC_DONE)
		return false;
	questions_reset(sync->questions);
	enter(sync, SYNC_SCAN, now_ms);
	return true;
}

/* Returns whether a search for messages that have crossed is under way. */
static bool
repair_crossed(Sync *sync, int64_t now_ms)
{
	g_autoptr(GPtrArray) keys = search_step(&sync->search, now_ms);

	for (guint i = 0; keys != NULL && i < keys->len; i++) {
		const char *key = keys->pdata[i];
		g_autoptr(VmqMsg) here = notes_look_up(key);

		if (mirror_check_crossing(sync->mirror, key, here) == CROSSING_POSSIBLE &&
		    (here == NULL || may_send(sync, key, here)))
			send_own(sync, SIDE_LOCAL, key, here, now_ms);
	}
	sync->is_interrupted = false;
	return sync->search.step != SEARCH_IDLE;
}

int
sync_step(Sync *sync, int64_t now_ms)
{
	questions_step(sync->questions, gate_is_answered(sync->gates[SIDE_LOCAL]), now_ms);
	if (sync->phase == SYNC_DONE && questions_have_timed_out(sync->questions) &&
	    now_ms - sync->since_ms >= sync->retry_ms) {
		sync->retry_ms = MIN(2 * sync->retry_ms, RETRY_MAX_MS);
		sync_repeat(sync, now_ms);
	}
	if (sync->phase != SYNC_OFF && sync->phase <= SYNC_QUEUE_HERE &&
	    is_queue_empty(sync, SIDE_LOCAL, now_ms))
		mirror_end_queue_here(sync->mirror);
	if (is_backlog_over(sync, now_ms))
		begin_list(sync, now_ms);
	while (work(sync, now_ms)) {
		if (sync->phase == SYNC_QUEUE_THERE)
			begin_backlog(sync, now_ms);
		else if (sync->phase == SYNC_LIST)
			begin_relist(sync, now_ms);
		else
			enter(sync, sync->phase + 1, now_ms);
		sync->is_interrupted &= sync->phase != SYNC_DONE;
	}
	if (sync->phase >= SYNC_LIST)
		stale_filters_step(sync->stale_filters);
	if (sync->phase == SYNC_DONE && repair_crossed(sync, now_ms))
		return POLL_MS;
	if (sync->phase == SYNC_OFF || sync->phase == SYNC_DONE)
		return -1; /* for a retry, the check of the connection each second suffices */
	if (!notes_are_safe(sync->notes))
		return NOTES_POLL_MS;
	if (sync->phase == SYNC_EARLY_SEND || sync->phase == SYNC_SEND ||
	    sync->phase == SYNC_RESEND)
		return is_blocked(sync) ? POLL_MS : 0;
	return sync->phase == SYNC_EARLY_SCAN || sync->phase == SYNC_SCAN ? 0 : POLL_MS;
}

/* Without a session, answers to messages could not come back before the bridge has subscribed. */
bool
sync_needs_line(const Sync *sync)
{
	return questions_need_line(sync->questions) ||
	       (sync->phase == SYNC_QUEUE_THERE && !subscriptions_are_none(sync->remote) &&
	        (!sync->has_queue || proof_is_in_doubt(sync->proof)));
}

bool
sync_has_subscribed(const Sync *sync)
{
	return sync->phase > SYNC_QUEUE_THERE;
}

bool
sync_is_done(const Sync *sync)
{
	return sync->phase >= SYNC_LINGER && !questions_have_timed_out(sync->questions) &&
	       !proof_is_waiting(sync->proof, vmq_now_ms());
}
