/* SPDX-License-Identifier: Apache-2.0 */
/* mirror.c - what a bridge knows of the retained messages at the other broker */
#include "retained/mirror.h"

#include <vibemq/hash.h>

/* Entries of messages that are gone are removed when the table has this size, and has doubled. */
#define MIN_SWEEP 1000

/* The clocks of other nodes can move stamps so far ahead of this one. */
#define MAX_SKEW_MS 60000

/* The time on the line, and rounding, make the same expiry differ by so much. */
#define EXPIRY_SLACK_S 5

/* Behind an endless queue, a topic keeps so many former payloads: the oldest and the newest. */
#define MAX_FORMER 1024

/* Stands for all connections before the mirror began. */
#define EARLIER 1

/* No payload has this Digest, as its size would be 0. */
#define NOTHING ((Digest) 1)

/* The members that end in _on have the number of a connection; 0: never. */
typedef struct {
	Digest   agreed;  /* the last one that came from there, or was taken there */
	Digest   sent;    /* the last one that went there */
	Digest   awaited; /* from there, until it is stored here or another is sent; or NOTHING */
	uint32_t sent_on, taken_on, received_on, listed_on, found_on;
	uint32_t shown_on;   /* it came after the queue, which is older than the store there */
	uint32_t lower_on;   /* one was sent with QoS 0 or 1 */
	uint32_t n_listed;   /* on the connection `listed_on` */
	uint32_t made_in;    /* `n_lists` at its beginning */
	uint32_t n_arriving; /* messages from there that the gate has not reported yet */
	bool     has_agreed;
	bool     is_unconfirmed;         /* `sent` may have arrived or not */
	bool     went_again, came_again; /* is_repetition() of `sent` and of `awaited` */
	bool     is_plain;               /* it was taken without the retain flag */
	bool     expires;

	/* It was seen in the store here, and cannot expire. Only then does its absence mean "cleared". */
	bool was_stored;
} Entry;

/* Of a connection. */
typedef enum {
	STAGE_QUEUE,     /* the other broker may still have messages of the outage */
	STAGE_COMPARING, /* up to here, traces stay */
	STAGE_LIVE,
} Stage;

struct Mirror {
	Stage       stage;
	Notes      *notes;
	GHashTable *entries;
	GHashTable *former;         /* key -> GArray of Digest; NULL: the lists are over */
	unsigned    n_open_lists;   /* they were asked for, and not read to their end */
	bool        has_expiry;     /* the protocol of the connection carries it */
	bool        has_queue_here; /* this broker may still have messages of the outage */
	bool        has_compared;   /* once, so the entries tell all that was sent since */
	uint32_t    max_expiry_s;   /* a longer one is shortened there; 0: none is */
	guint       sweep_at;
	int64_t     list_ms;  /* when a list was last asked for; monotonic */
	int64_t     start_ms; /* of this object; monotonic */
	uint32_t    connection;
	uint32_t    n_lists;      /* that were ever asked for */
	uint32_t    valid_from;   /* what was taken on this connection or later is still there */
	uint32_t    session_from; /* the connection with which the session there began */
};

Mirror *
mirror_new(Notes *notes)
{
	Mirror *mirror = g_new0(Mirror, 1);

	mirror->notes = notes;
	mirror->entries = g_hash_table_new_full(vmq_str_hash, g_str_equal, g_free, g_free);
	mirror->sweep_at = MIN_SWEEP;
	mirror->start_ms = g_get_monotonic_time() / 1000;
	mirror->connection = mirror->valid_from = mirror->session_from = EARLIER;
	return mirror;
}

void
mirror_free(Mirror *mirror)
{
	if (mirror == NULL)
		return;
	mirror_end_lists(mirror);
	g_hash_table_unref(mirror->entries);
	g_free(mirror);
}

static bool
is_stored(const char *key)
{
	g_autoptr(VmqMsg) msg = notes_look_up(key);

	return msg != NULL;
}

/* Whether `here`, the stored message or NULL, is older than what came from there, and so is no change. */
static bool
is_behind(const Mirror *mirror, const Entry *entry, const char *key, const VmqMsg *here)
{
	return entry->awaited != NOTHING && notes_digest(here) != entry->awaited &&
	       !notes_is_pending(mirror->notes, key, here);
}

static void keep_agreed(const Mirror *mirror, Entry *entry, const char *key);

/* This broker confirms QoS 0 only once a second, so not for the last messages of a connection. */
static void
note_arrival(void *key, void *value, void *mirror)
{
	Entry *entry = value;

	if (entry->awaited != NOTHING)
		keep_agreed(mirror, entry, key);
}

void
mirror_end(Mirror *mirror)
{
	g_hash_table_foreach(mirror->entries, note_arrival, mirror);
}

/*
 * What has not arrived by the next connection never will, nor will a repetition that is acknowledged. The
 * message that is still here then must not look like a change, so it counts as the agreed one.
 */
static void
end_arrival(void *key, void *value, void *data)
{
	const Mirror *mirror = data;
	Entry        *entry = value;

	entry->n_arriving = 0;
	if (entry->awaited == NOTHING)
		return;

	g_autoptr(VmqMsg) here = notes_look_up(key);

	if (is_behind(mirror, entry, key, here)) {
		entry->agreed = notes_digest(here);
		entry->expires = here != NULL && vmq_msg_get_expiry_s(here) != VMQ_NO_EXPIRY;
		entry->was_stored = false;
	}
	keep_agreed(mirror, entry, key);
	entry->awaited = NOTHING;
}

void
mirror_begin(Mirror *mirror, bool is_resumed, const BrokerTerms *terms)
{
	g_hash_table_foreach(mirror->entries, end_arrival, mirror);
	mirror->connection++;
	mirror->stage = STAGE_QUEUE;
	mirror->has_queue_here = true;
	mirror->has_expiry = terms->protocol == MQTT_V5;
	mirror->max_expiry_s = relay_get_max_expiry_s(terms, true);
	if (mirror->n_open_lists == 0) {
		mirror_end_lists(mirror);
		mirror->former = g_hash_table_new_full(vmq_str_hash, g_str_equal, g_free,
		                                       (GDestroyNotify) g_array_unref);
	}
	if (!is_resumed)
		mirror->valid_from = mirror->connection;
}

void
mirror_lose_session(Mirror *mirror)
{
	mirror->session_from = mirror->valid_from = mirror->connection;
	mirror->n_open_lists = 0;
	notes_lose_session(mirror->notes);
}

static void
unlist(G_GNUC_UNUSED void *key, void *entry, G_GNUC_UNUSED void *unused)
{
	((Entry *) entry)->listed_on = 0;
}

void
mirror_end_queue_there(Mirror *mirror)
{
	g_assert(mirror->stage == STAGE_QUEUE);
	mirror->stage = STAGE_COMPARING;
	g_hash_table_foreach(mirror->entries, unlist, NULL);
}

void
mirror_end_queue_here(Mirror *mirror)
{
	mirror->has_queue_here = false;
}

/* ---- messages that pass ---- */

static gboolean
is_gone(void *key, void *value, void *mirror)
{
	const Entry *entry = value;

	return !entry->was_stored && entry->n_arriving == 0 && entry->awaited == NOTHING &&
	       !is_stored(key) && !notes_has_trace(((const Mirror *) mirror)->notes, key);
}

static Entry *
entry_of(Mirror *mirror, const char *key)
{
	Entry *entry = g_hash_table_lookup(mirror->entries, key);

	if (entry != NULL)
		return entry;
	if (g_hash_table_size(mirror->entries) >= mirror->sweep_at) {
		g_hash_table_foreach_remove(mirror->entries, is_gone, mirror);
		mirror->sweep_at = MAX(MIN_SWEEP, 2 * g_hash_table_size(mirror->entries));
	}
	entry = g_new0(Entry, 1);
	entry->awaited = NOTHING;
	entry->made_in = mirror->n_lists;
	g_hash_table_insert(mirror->entries, g_strdup(key), entry);
	return entry;
}

static void
check_store(Entry *entry, const char *key)
{
	entry->was_stored = !entry->expires && (entry->was_stored || is_stored(key));
}

static void
agree(Entry *entry, Digest payload)
{
	entry->agreed = payload;
	entry->has_agreed = true;
}

/* `next` is about to replace `entry->sent`. */
static void
add_former(const Mirror *mirror, const Entry *entry, const char *key, Digest next)
{
	GArray *payloads = g_hash_table_lookup(mirror->former, key);

	if (payloads == NULL) {
		payloads = g_array_new(FALSE, FALSE, sizeof(Digest));
		g_array_append_val(payloads, entry->agreed);
		if (entry->is_unconfirmed)
			g_array_append_val(payloads, entry->sent);
		g_hash_table_insert(mirror->former, g_strdup(key), payloads);
	}
	if (mirror->stage == STAGE_QUEUE && payloads->len >= MAX_FORMER)
		g_array_remove_index(payloads, MAX_FORMER / 2);
	g_array_append_val(payloads, next);
}

/* A broker that knows such a message acknowledges it, but keeps what has replaced it since. */
static bool
is_repetition(const Message *message)
{
	return message->dup && message->qos == 2;
}

void
mirror_sent(Mirror *mirror, const Message *message)
{
	Entry *entry = entry_of(mirror, message->key);
	Digest payload = message_digest(message->payload);

	if (mirror->former != NULL)
		add_former(mirror, entry, message->key, payload);
	entry->sent = payload;
	entry->sent_on = mirror->connection;
	entry->taken_on = 0;
	entry->awaited = NOTHING;
	entry->is_unconfirmed = true;
	entry->went_again = is_repetition(message);
	if (message->qos < 2)
		entry->lower_on = mirror->connection;
	entry->expires = message->expiry_s != VMQ_NO_EXPIRY;
	/* What a client has cleared stays cleared, even if the connection is lost now. */
	entry->was_stored |= entry->sent == 0;
	check_store(entry, message->key);
	notes_drop_listed(mirror->notes, message->key);
}

/* Whether a queued message can undo a change that is taken now, or may have undone an earlier one. */
static bool
needs_trace(const Mirror *mirror, const char *key)
{
	if (mirror->stage == STAGE_LIVE)
		return false;
	return mirror->has_queue_here || notes_has_trace(mirror->notes, key) ||
	       (mirror->stage == STAGE_QUEUE && notes_comes_in(mirror->notes, vmq_bytes(key)));
}

void
mirror_taken_there(Mirror *mirror, const char *key, Digest payload, bool is_retained)
{
	Entry *entry = g_hash_table_lookup(mirror->entries, key);

	notes_settle(mirror->notes, key, payload,
	             needs_trace(mirror, key) || (entry != NULL && payload != entry->sent));
	if (entry == NULL)
		return;
	agree(entry, payload);
	if (payload != entry->sent)
		return;
	entry->taken_on = mirror->connection;
	entry->is_unconfirmed = false;
	entry->is_plain = !is_retained;
	entry->was_stored &= payload != 0; /* so it is swept away */
}

static void
receive(const Mirror *mirror, Entry *entry, const Message *message)
{
	agree(entry, message_digest(message->payload));
	entry->received_on = mirror->connection;
	if (mirror->stage != STAGE_QUEUE)
		entry->shown_on = mirror->connection;
	entry->expires = message->expiry_s != VMQ_NO_EXPIRY;
	entry->was_stored &= !entry->expires && entry->agreed != 0;
}

void
mirror_received(Mirror *mirror, const Message *message)
{
	Entry *entry = entry_of(mirror, message->key);

	receive(mirror, entry, message);
	if (mirror->former != NULL)
		g_hash_table_remove(mirror->former, message->key);
	entry->awaited = entry->agreed;
	entry->n_arriving++;
	entry->came_again = is_repetition(message);
	if (!entry->came_again)
		notes_replace_pending(mirror->notes, message->key);
}

/* Notes what is stored here of the other broker. See is_unlisted() for those that were sent. */
static void
keep_agreed(const Mirror *mirror, Entry *entry, const char *key)
{
	if (entry->agreed != 0)
		check_store(entry, key);
	if (entry->sent_on == 0 && entry->received_on >= mirror->session_from)
		notes_add_listed(mirror->notes, key, entry->agreed);
}

/* The gate also reports what was dropped or refused. That matters if another message is stored here. */
static bool
is_refused(const Mirror *mirror, const Entry *entry, const char *key)
{
	g_autoptr(VmqMsg) here = notes_look_up(key);

	return (here != NULL || entry->was_stored) && is_behind(mirror, entry, key, here);
}

void
mirror_taken_here(Mirror *mirror, const char *key)
{
	Entry *entry = g_hash_table_lookup(mirror->entries, key);

	if (entry == NULL)
		return;
	if (entry->n_arriving > 0 && --entry->n_arriving == 0) {
		if (entry->came_again)
			end_arrival((void *) key, entry, mirror);
		else if (!is_refused(mirror, entry, key))
			entry->awaited = NOTHING;
	}
	keep_agreed(mirror, entry, key);
}

/* ---- messages from before a restart ---- */

bool
mirror_has_earlier_session(const Mirror *mirror)
{
	return mirror->session_from == EARLIER;
}

void
mirror_adopt(Mirror *mirror, const char *key, const VmqMsg *msg)
{
	if (g_hash_table_contains(mirror->entries, key))
		return;

	Entry *entry = entry_of(mirror, key);

	agree(entry, message_digest(vmq_msg_get_payload(msg)));
	entry->received_on = EARLIER;
	entry->expires = vmq_msg_get_expiry_s(msg) != VMQ_NO_EXPIRY;
	entry->was_stored = !entry->expires;
}

/* ---- lists that are older than a change ---- */

static gboolean
is_confirmed(void *key, void *payloads, void *mirror)
{
	const Entry *entry = g_hash_table_lookup(((const Mirror *) mirror)->entries, key);

	(void) payloads;
	return entry == NULL || !entry->is_unconfirmed;
}

void
mirror_trim(Mirror *mirror, bool is_released)
{
	if (is_released && mirror->n_open_lists == 0)
		g_hash_table_foreach_remove(mirror->former, is_confirmed, mirror);
}

/* mosquitto stores a message with QoS 2 when it is released. */
void
mirror_begin_list(Mirror *mirror, bool is_released)
{
	if (is_released)
		g_hash_table_foreach_remove(mirror->former, is_confirmed, mirror);
	mirror->n_lists++;
	mirror->n_open_lists++;
	mirror->list_ms = g_get_monotonic_time() / 1000;
}

void
mirror_end_lists(Mirror *mirror)
{
	g_clear_pointer(&mirror->former, g_hash_table_unref);
	mirror->n_open_lists = 0;
}

static bool
is_former(const Mirror *mirror, const char *key, Digest there)
{
	const GArray *payloads =
		mirror->former != NULL ? g_hash_table_lookup(mirror->former, key) : NULL;

	for (guint i = 0; payloads != NULL && i < payloads->len; i++)
		if (g_array_index(payloads, Digest, i) == there)
			return true;
	return false;
}

/* A client there may have published a former payload again. So what was taken before is sent once more. */
static void
pass_over(Entry *entry, Digest there)
{
	if (entry->is_unconfirmed || there == entry->sent)
		return;
	entry->was_stored |= entry->sent == 0;
	entry->sent = NOTHING;
}

/* ---- comparing ---- */

static int64_t
get_age_ms(const VmqMsg *msg)
{
	return g_get_real_time() / 1000 - (int64_t) (vmq_msg_get_stamp(msg) >> 16);
}

/*
 * Whether it was published since the mirror began. The clock may have been set meanwhile, or may still
 * be behind the stamps of the journal, which then tell nothing.
 */
static bool
is_recent(const Mirror *mirror, const VmqMsg *msg)
{
	int64_t age_ms = get_age_ms(msg);

	return age_ms >= -MAX_SKEW_MS && age_ms <= g_get_monotonic_time() / 1000 - mirror->start_ms;
}

/* The brokers differ. Whether the other one still has what it had before this one changed. */
static bool
is_outdated(const Mirror *mirror, const char *key, Digest there, const VmqMsg *here)
{
	const Entry *entry = g_hash_table_lookup(mirror->entries, key);
	bool         is_pending = notes_is_pending(mirror->notes, key, here);

	if (here == NULL && !entry->was_stored && !is_pending)
		return false;
	if (entry->is_unconfirmed && there == entry->sent)
		return true;
	if (entry->has_agreed)
		return there == entry->agreed;
	return is_pending || (here != NULL && is_recent(mirror, here) &&
	                      !notes_is_listed(mirror->notes, key, here));
}

/* Returns how often the topic is listed on this connection. */
static unsigned
count_listed(const Mirror *mirror, Entry *entry)
{
	entry->n_listed = entry->listed_on == mirror->connection ? entry->n_listed + 1 : 1;
	entry->listed_on = mirror->connection;
	return entry->n_listed;
}

static bool
can_be_left(const Mirror *mirror, Entry *entry, unsigned n_filters)
{
	return count_listed(mirror, entry) <= mirror->n_open_lists * MAX(n_filters, 1);
}

bool
mirror_is_left_over(Mirror *mirror, const Message *message, unsigned n_filters)
{
	Entry *entry = g_hash_table_lookup(mirror->entries, message->key);
	Digest there = message_digest(message->payload);

	if (mirror->n_open_lists == 0 || there == 0)
		return false;
	if (entry == NULL)
		entry = entry_of(mirror, message->key);
	if (is_former(mirror, message->key, there) && can_be_left(mirror, entry, n_filters)) {
		pass_over(entry, there);
		return true;
	}

	g_autoptr(VmqMsg) here = notes_look_up(message->key);

	return (!entry->has_agreed || there == entry->agreed) &&
	       entry->received_on != mirror->connection &&
	       notes_is_pending(mirror->notes, message->key, here) && there != notes_digest(here) &&
	       can_be_left(mirror, entry, n_filters);
}

/* Whether it was published with a longer expiry than the other broker takes. */
static bool
was_shortened(const Mirror *mirror, const VmqMsg *here)
{
	int64_t left_s = vmq_msg_get_expiry_s(here);

	return mirror->max_expiry_s != 0 && left_s != VMQ_NO_EXPIRY &&
	       left_s + MAX(get_age_ms(here), 0) / 1000 > mirror->max_expiry_s;
}

/* Whether they differ only in their expiry, so that one would outlive the other. */
static bool
is_renewed(const Mirror *mirror, const Message *there, const VmqMsg *here)
{
	if (!mirror->has_expiry || here == NULL ||
	    notes_digest(here) != message_digest(there->payload))
		return false;

	int64_t more_s = (int64_t) there->expiry_s - vmq_msg_get_expiry_s(here);
	int64_t list_age_s = (g_get_monotonic_time() / 1000 - mirror->list_ms) / 1000;

	return (more_s < -EXPIRY_SLACK_S && !was_shortened(mirror, here)) ||
	       more_s > EXPIRY_SLACK_S + list_age_s;
}

/* Whether the bridge itself has sent this message, before what this broker has now. */
static bool
is_own_and_older(const Entry *entry, const Message *there, const VmqMsg *here)
{
	if (there->stamp == 0)
		return false;
	return here != NULL ? there->stamp < vmq_msg_get_stamp(here)
	                    : entry->sent_on != 0 && entry->sent == 0;
}

Listed
mirror_listed(Mirror *mirror, const Message *message, bool goes_out, unsigned n_lists,
              bool *is_first)
{
	Entry *entry = entry_of(mirror, message->key);
	Digest there = message_digest(message->payload);
	g_autoptr(VmqMsg) here = notes_look_up(message->key);

	/* What was forwarded on this connection may not be in the store yet. */
	bool is_received = entry->received_on == mirror->connection;
	bool is_same = is_received
	                       ? there == entry->agreed
	                       : here != NULL && there == message_digest(vmq_msg_get_payload(here));

	*is_first = count_listed(mirror, entry) == 1;
	if (is_same && entry->n_arriving == 0 && entry->sent_on != mirror->connection &&
	    is_renewed(mirror, message, here))
		return notes_is_pending(mirror->notes, message->key, here) ? LISTED_OUTDATED
		                                                           : LISTED_NEW;
	if (is_same && entry->n_listed <= MAX(n_lists, 1)) {
		receive(mirror, entry, message);
		keep_agreed(mirror, entry, message->key);
		notes_settle(mirror->notes, message->key, there, true);
		return LISTED_SAME;
	}
	if (goes_out && is_former(mirror, message->key, there) &&
	    (!is_same || there != entry->sent)) {
		pass_over(entry, there);
		return LISTED_OUTDATED;
	}
	if (goes_out && !is_same && !is_received && is_own_and_older(entry, message, here)) {
		agree(entry, there);
		pass_over(entry, there);
		return LISTED_OUTDATED;
	}
	if (is_same || is_received || !goes_out || !is_outdated(mirror, message->key, there, here))
		return LISTED_NEW;
	return LISTED_OUTDATED;
}

bool
mirror_knows(const Mirror *mirror, const char *key)
{
	const Entry *entry = g_hash_table_lookup(mirror->entries, key);

	if (entry != NULL)
		return entry->made_in != mirror->n_lists;
	return is_stored(key) || notes_is_pending(mirror->notes, key, NULL);
}

void
mirror_unlist(Mirror *mirror, const char *key)
{
	entry_of(mirror, key)->listed_on = 0;
}

/* Whether the topic was changed here, and not compared since. */
static bool
is_touched(const Mirror *mirror, const char *key, const VmqMsg *here)
{
	return notes_is_pending(mirror->notes, key, here) || notes_has_trace(mirror->notes, key);
}

/* Why there is no message here: one that has just come from there may also be refused, or expire. */
static bool
is_cleared_here(const Mirror *mirror, const Entry *entry, const char *key)
{
	if (entry->was_stored || notes_is_pending(mirror->notes, key, NULL))
		return true;
	return notes_has_trace(mirror->notes, key) &&
	       (entry->shown_on != mirror->connection || entry->sent_on == mirror->connection);
}

/* `sent`: by a client there during an outage, or by an older message that was repeated, too. */
static bool
may_be_replaced(const Mirror *mirror, const Entry *entry, const char *key)
{
	if (notes_comes_in(mirror->notes, vmq_bytes(key)))
		return entry->went_again || entry->sent_on != mirror->connection;
	return entry->went_again && entry->lower_on == entry->sent_on;
}

Presence
mirror_compare(const Mirror *mirror, const char *key, const VmqMsg *here)
{
	const Entry *entry = g_hash_table_lookup(mirror->entries, key);
	Digest       payload = notes_digest(here);

	if (entry == NULL)
		return here != NULL || is_touched(mirror, key, NULL) ? THERE_MISSING
		                                                     : THERE_PRESENT;
	if ((here == NULL && !is_cleared_here(mirror, entry, key)) ||
	    is_behind(mirror, entry, key, here))
		return THERE_PRESENT;

	bool is_shown = entry->shown_on == mirror->connection && payload == entry->agreed;

	/* If messages have crossed, the other broker has the one that was sent. */
	if (entry->sent_on == mirror->connection || entry->taken_on >= mirror->valid_from ||
	    (entry->is_plain && !entry->is_unconfirmed)) {
		if (payload != entry->sent)
			return THERE_MISSING;
		if (!is_shown && !entry->is_plain && may_be_replaced(mirror, entry, key))
			return THERE_EARLIER;
		return THERE_PRESENT;
	}
	/* A broker that has kept the session has not lost its own message, even if it lists it not. */
	if (is_shown ||
	    (payload == entry->agreed && entry->sent_on == 0 &&
	     entry->received_on >= mirror->session_from && !is_touched(mirror, key, here)))
		return THERE_PRESENT;
	return THERE_MISSING;
}

static void
drop_trace(VmqMsg *note, void *data)
{
	const Mirror    *mirror = data;
	g_autofree char *key = notes_read_key(mirror->notes, note);
	const Entry     *entry = g_hash_table_lookup(mirror->entries, key);

	if (entry == NULL || !entry->is_unconfirmed || entry->sent_on != mirror->connection)
		notes_drop_trace(mirror->notes, note);
}

void
mirror_end_comparison(Mirror *mirror)
{
	VmqRetainedScan *scan = notes_scan_pending(mirror->notes);

	while (vmq_retained_scan_part(scan, drop_trace, mirror))
		continue;
	vmq_retained_scan_free(scan);
	mirror->stage = STAGE_LIVE;
	mirror->has_compared = true;
}

Crossing
mirror_check_crossing(const Mirror *mirror, const char *key, const VmqMsg *here)
{
	const Entry *entry = g_hash_table_lookup(mirror->entries, key);

	if (entry == NULL || entry->received_on != mirror->connection)
		return CROSSING_NONE;
	if (entry->n_arriving > 0)
		return CROSSING_UNDECIDED;
	return notes_digest(here) == entry->sent || notes_is_pending(mirror->notes, key, here) ||
	                       is_behind(mirror, entry, key, here)
	               ? CROSSING_NONE
	               : CROSSING_POSSIBLE;
}

/* A broker need not list what the bridge itself has published [MQTT-3.8.3-3]. */
static bool
is_unlisted(const Mirror *mirror, const Entry *entry)
{
	return entry->agreed != 0 && entry->sent_on == 0 &&
	       entry->received_on >= mirror->session_from &&
	       entry->shown_on != mirror->connection && entry->listed_on != mirror->connection;
}

bool
mirror_is_unlisted(const Mirror *mirror, const char *key)
{
	const Entry *entry = g_hash_table_lookup(mirror->entries, key);

	return entry != NULL && is_unlisted(mirror, entry);
}

bool
mirror_is_cleared_there(const Mirror *mirror, const char *key, const VmqMsg *here)
{
	const Entry *entry = g_hash_table_lookup(mirror->entries, key);

	if (entry == NULL || !is_unlisted(mirror, entry) || notes_digest(here) != entry->agreed)
		return false;
	if (notes_is_pending(mirror->notes, key, here))
		return false;
	/* What the bridge may have sent is lost by a clearing, unless a client here has cleared it. */
	return !mirror_may_hide_own(mirror, key) || notes_has_trace_of_clearing(mirror->notes, key);
}

bool
mirror_may_hide_own(const Mirror *mirror, const char *key)
{
	return !mirror->has_compared && notes_has_trace(mirror->notes, key);
}

void
mirror_found_here(Mirror *mirror, const char *key)
{
	Entry *entry = g_hash_table_lookup(mirror->entries, key);

	if (entry != NULL)
		entry->found_on = mirror->connection;
}

void
mirror_list_doubts(const Mirror *mirror, GPtrArray *keys)
{
	GHashTableIter all;
	void          *key, *value;

	g_hash_table_iter_init(&all, mirror->entries);
	while (g_hash_table_iter_next(&all, &key, &value)) {
		const Entry *entry = value;

		if ((entry->was_stored || is_unlisted(mirror, entry)) &&
		    entry->found_on != mirror->connection)
			g_ptr_array_add(keys, g_strdup(key));
	}
}
