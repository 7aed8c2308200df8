/* SPDX-License-Identifier: Apache-2.0 */
/* mirror.c - what a bridge knows of the retained messages at the other broker */
#include "mirror.h"

#include <vibemq/hash.h>

/* Entries of messages that are gone are removed when the table has this size, and has doubled. */
#define MIN_SWEEP 1000

/* The clocks of other nodes can move stamps so far ahead of this one. */
#define MAX_SKEW_MS 60000

/* Stands for all connections before the mirror began. */
#define EARLIER 1

/* The members that end in _on have the number of a connection; 0: never. */
typedef struct {
	Digest   agreed; /* the last one that came from there, or was taken there */
	Digest   sent;   /* the last one that went there */
	Digest   came;   /* the last one that came from there */
	uint32_t sent_on, taken_on, received_on, listed_on, found_on;
	uint32_t n_listed;   /* on the connection `listed_on` */
	uint32_t n_arriving; /* from there, up to `came`, and not known to be stored here */
	bool     has_agreed;
	bool     is_missed;      /* the only one that is arriving was dropped or refused */
	bool     is_unconfirmed; /* `sent` may have arrived or not */
	bool     is_plain;       /* it was taken without the retain flag */
	bool     expires;

	/* It was seen in the store here, and cannot expire. Only then does its absence mean "cleared". */
	bool was_stored;
} Entry;

struct Mirror {
	Notes      *notes;
	GHashTable *entries;
	GHashTable *former;        /* key -> GArray of Digest; NULL: the lists are over */
	bool        has_open_list; /* one was asked for, and not read to its end */
	guint       sweep_at;
	int64_t     start_ms; /* of this object; monotonic */
	uint32_t    connection;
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
is_stored(const Mirror *mirror, const char *key)
{
	g_autoptr(VmqMsg) msg = notes_look_up(mirror->notes, key);

	return msg != NULL;
}

/* Whether `here`, the stored message or NULL, is older than what came from there, and so is no change. */
static bool
is_behind(const Mirror *mirror, const Entry *entry, const char *key, const VmqMsg *here)
{
	return entry->n_arriving > 0 && notes_digest(here) != entry->came &&
	       !notes_is_pending(mirror->notes, key, here);
}

static void keep_agreed(const Mirror *mirror, Entry *entry, const char *key);

/* This broker confirms QoS 0 only once a second, so not for the last messages of a connection. */
static void
note_arrival(void *key, void *value, void *mirror)
{
	Entry *entry = value;

	if (entry->n_arriving > 0)
		keep_agreed(mirror, entry, key);
}

void
mirror_end(Mirror *mirror)
{
	g_hash_table_foreach(mirror->entries, note_arrival, mirror);
}

/*
 * What has not arrived by the next connection never will. The message that is still here then must not look
 * like a change, so it counts as the agreed one.
 */
static void
end_arrival(void *key, void *value, void *data)
{
	const Mirror *mirror = data;
	Entry        *entry = value;

	if (entry->n_arriving == 0)
		return;

	g_autoptr(VmqMsg) here = notes_look_up(mirror->notes, key);

	if (is_behind(mirror, entry, key, here)) {
		entry->agreed = notes_digest(here);
		entry->expires = here != NULL && vmq_msg_get_expiry_s(here) != VMQ_NO_EXPIRY;
		entry->was_stored = false;
	}
	keep_agreed(mirror, entry, key);
	entry->n_arriving = 0;
}

void
mirror_begin(Mirror *mirror, bool is_resumed)
{
	g_hash_table_foreach(mirror->entries, end_arrival, mirror);
	mirror->connection++;
	if (!mirror->has_open_list) {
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
	mirror->has_open_list = false;
	notes_lose_session(mirror->notes);
}

/* ---- messages that pass ---- */

static gboolean
is_gone(void *key, void *value, void *mirror)
{
	const Entry *entry = value;

	return !entry->was_stored && entry->n_arriving == 0 && !is_stored(mirror, key);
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
	g_hash_table_insert(mirror->entries, g_strdup(key), entry);
	return entry;
}

static void
check_store(const Mirror *mirror, Entry *entry, const char *key)
{
	entry->was_stored = !entry->expires && (entry->was_stored || is_stored(mirror, key));
}

static void
agree(Entry *entry, Digest payload)
{
	entry->agreed = payload;
	entry->has_agreed = true;
}

/* `entry->sent` is on its way. */
static void
add_former(const Mirror *mirror, const Entry *entry, const char *key)
{
	GArray *payloads = g_hash_table_lookup(mirror->former, key);

	if (payloads == NULL) {
		payloads = g_array_new(FALSE, FALSE, sizeof(Digest));
		g_array_append_val(payloads, entry->agreed);
		g_hash_table_insert(mirror->former, g_strdup(key), payloads);
	}
	g_array_append_val(payloads, entry->sent);
}

void
mirror_sent(Mirror *mirror, const Message *message)
{
	Entry *entry = entry_of(mirror, message->key);

	entry->sent = message_digest(message->payload);
	if (mirror->former != NULL)
		add_former(mirror, entry, message->key);
	entry->sent_on = mirror->connection;
	entry->taken_on = 0;
	entry->n_arriving = 0;
	entry->is_unconfirmed = true;
	entry->expires = message->expiry_s != VMQ_NO_EXPIRY;
	/* What a client has cleared stays cleared, even if the connection is lost now. */
	entry->was_stored |= entry->sent == 0;
	check_store(mirror, entry, message->key);
	notes_drop_listed(mirror->notes, message->key);
}

void
mirror_taken_there(Mirror *mirror, const char *key, Digest payload, bool is_retained)
{
	Entry *entry = g_hash_table_lookup(mirror->entries, key);

	notes_settle(mirror->notes, key, payload);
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
	entry->came = message_digest(message->payload);
	agree(entry, entry->came);
	entry->received_on = mirror->connection;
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
	entry->n_arriving = entry->is_missed ? 1 : entry->n_arriving + 1;
	entry->is_missed = false;
	notes_drop_pending(mirror->notes, message->key);
}

/* Notes what is stored here of the other broker. See is_unlisted() for those that were sent. */
static void
keep_agreed(const Mirror *mirror, Entry *entry, const char *key)
{
	if (entry->agreed != 0)
		check_store(mirror, entry, key);
	if (entry->sent_on == 0 && entry->received_on >= mirror->session_from)
		notes_add_listed(mirror->notes, key, entry->agreed);
}

/* The gate also reports what was dropped or refused. That matters if another message is stored here. */
static bool
is_refused(const Mirror *mirror, const Entry *entry, const char *key)
{
	g_autoptr(VmqMsg) here = notes_look_up(mirror->notes, key);

	return (here != NULL || entry->was_stored) && is_behind(mirror, entry, key, here);
}

void
mirror_taken_here(Mirror *mirror, const char *key)
{
	Entry *entry = g_hash_table_lookup(mirror->entries, key);

	if (entry == NULL)
		return;
	entry->is_missed = entry->n_arriving == 1 && is_refused(mirror, entry, key);
	if (entry->n_arriving > 0 && !entry->is_missed)
		entry->n_arriving--;
	keep_agreed(mirror, entry, key);
}

/* ---- messages from before a restart ---- */

bool
mirror_has_earlier_session(const Mirror *mirror)
{
	return mirror->session_from == EARLIER;
}

void
mirror_adopt(Mirror *mirror, const char *key, const VmqMsg *msg, bool is_listed)
{
	if (g_hash_table_contains(mirror->entries, key))
		return;

	Entry *entry = entry_of(mirror, key);

	agree(entry, message_digest(vmq_msg_get_payload(msg)));
	entry->received_on = EARLIER;
	entry->expires = vmq_msg_get_expiry_s(msg) != VMQ_NO_EXPIRY;
	entry->was_stored = is_listed && !entry->expires;
}

void
mirror_adopt_clearing(Mirror *mirror, const char *key)
{
	if (notes_is_pending(mirror->notes, key, NULL) && !is_stored(mirror, key))
		entry_of(mirror, key)->was_stored = true;
}

/* ---- lists that are older than a change ---- */

static gboolean
is_confirmed(void *key, void *payloads, void *mirror)
{
	const Entry *entry = g_hash_table_lookup(((const Mirror *) mirror)->entries, key);

	(void) payloads;
	return entry == NULL || !entry->is_unconfirmed;
}

/* mosquitto stores a message with QoS 2 when it is released. */
void
mirror_begin_list(Mirror *mirror, bool is_released)
{
	if (is_released)
		g_hash_table_foreach_remove(mirror->former, is_confirmed, mirror);
	mirror->has_open_list = true;
}

void
mirror_end_lists(Mirror *mirror)
{
	g_clear_pointer(&mirror->former, g_hash_table_unref);
	mirror->has_open_list = false;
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
	entry->sent = there;
}

/* ---- comparing ---- */

/*
 * Whether it was published since the mirror began. The clock may have been set meanwhile, or may still
 * be behind the stamps of the journal, which then tell nothing.
 */
static bool
is_recent(const Mirror *mirror, const VmqMsg *msg)
{
	int64_t age_ms = g_get_real_time() / 1000 - (int64_t) (vmq_msg_get_stamp(msg) >> 16);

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

bool
mirror_is_left_over(Mirror *mirror, const Message *message)
{
	Entry *entry = g_hash_table_lookup(mirror->entries, message->key);
	Digest there = message_digest(message->payload);

	if (!mirror->has_open_list || entry == NULL || there == 0)
		return false;
	if (is_former(mirror, message->key, there)) {
		pass_over(entry, there);
		return true;
	}

	g_autoptr(VmqMsg) here = notes_look_up(mirror->notes, message->key);

	return there == entry->agreed && entry->received_on != mirror->connection &&
	       notes_is_pending(mirror->notes, message->key, here) &&
	       (here == NULL || there != message_digest(vmq_msg_get_payload(here)));
}

Listed
mirror_listed(Mirror *mirror, const Message *message, bool goes_out, unsigned n_lists,
              bool *is_first)
{
	Entry *entry = entry_of(mirror, message->key);
	Digest there = message_digest(message->payload);
	g_autoptr(VmqMsg) here = notes_look_up(mirror->notes, message->key);

	/* What was forwarded on this connection may not be in the store yet. */
	bool is_received = entry->received_on == mirror->connection;
	bool is_same = is_received
	                       ? there == entry->agreed
	                       : here != NULL && there == message_digest(vmq_msg_get_payload(here));

	*is_first = entry->listed_on != mirror->connection;
	entry->listed_on = mirror->connection;
	entry->n_listed = *is_first ? 1 : entry->n_listed + 1;
	if (is_same && entry->n_listed <= MAX(n_lists, 1)) {
		receive(mirror, entry, message);
		keep_agreed(mirror, entry, message->key);
		notes_settle(mirror->notes, message->key, there);
		return LISTED_SAME;
	}
	if (goes_out && is_former(mirror, message->key, there) &&
	    (!is_same || there != entry->sent)) {
		pass_over(entry, there);
		return LISTED_OUTDATED;
	}
	if (is_same || is_received || !goes_out || !is_outdated(mirror, message->key, there, here))
		return LISTED_NEW;
	return LISTED_OUTDATED;
}

void
mirror_unlist(Mirror *mirror, const char *key)
{
	entry_of(mirror, key)->listed_on = 0;
}

bool
mirror_is_missing_there(const Mirror *mirror, const char *key, const VmqMsg *here)
{
	const Entry *entry = g_hash_table_lookup(mirror->entries, key);
	Digest       payload = notes_digest(here);

	if (payload == 0 && (entry == NULL || !entry->was_stored))
		return false;
	if (entry == NULL)
		return true;
	if (is_behind(mirror, entry, key, here))
		return false;
	/* If messages have crossed, the other broker has the one that was sent. */
	if (entry->sent_on == mirror->connection || entry->taken_on >= mirror->valid_from ||
	    (entry->is_plain && !entry->is_unconfirmed))
		return payload != entry->sent;
	/* A broker that has kept the session has not lost its own message, even if it lists it not. */
	if (payload != entry->agreed)
		return true;
	return entry->received_on <
	       (entry->sent_on == 0 ? mirror->session_from : mirror->connection);
}

/* A broker need not list what the bridge itself has published [MQTT-3.8.3-3]. */
static bool
is_unlisted(const Mirror *mirror, const Entry *entry)
{
	return entry->was_stored && entry->sent_on == 0 &&
	       entry->received_on >= mirror->session_from &&
	       entry->received_on != mirror->connection && entry->listed_on != mirror->connection;
}

bool
mirror_is_unlisted(const Mirror *mirror, const char *key)
{
	const Entry *entry = g_hash_table_lookup(mirror->entries, key);

	return entry != NULL && is_unlisted(mirror, entry);
}

bool
mirror_is_cleared_there(const Mirror *mirror, const char *key, Digest payload)
{
	const Entry *entry = g_hash_table_lookup(mirror->entries, key);

	return entry != NULL && is_unlisted(mirror, entry) && payload == entry->agreed;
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

		if (entry->was_stored && entry->found_on != mirror->connection)
			g_ptr_array_add(keys, g_strdup(key));
	}
}
