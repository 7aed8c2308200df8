/* SPDX-License-Identifier: Apache-2.0 */
/* notes.c - what a bridge must still know of retained messages after a restart, or at another node */
#include "retained/notes.h"

#include "common/topics.h"
#include "setup/handshake.h"

#include <string.h>

#include <internal/inside.h>
#include <vibemq/hooks.h>
#include <vibemq/journal.h>

#define ID_SIZE   16
#define TEXT_SIZE 17
#define CLEARED   "cleared"
#define TRACE     "trace"
#define UNDONE    "undone"
#define PENDING   "/out/"
#define LISTED    "/in/"
#define OWN       "/own/"
#define AHEAD     OWN "ahead/"
#define LOST      "lost"
#define FILTERS   "subscribed"
#define BY_NAME   NOTES_ROOT "filters/"
#define HOSTS     NOTES_ROOT "host/"

#define MAX_HOST_BYTES 255

struct Notes {
	VmqHost   *host;
	GPtrArray *topics;
	char      *name, *client_id;
	char      *filters;     /* the topic of that note */
	char      *host_name;   /* likewise */
	char      *root;        /* "$bridge/ID" */
	char      *former_root; /* the same with the former ID; NULL: the two are equal */
	VmqStamp   lost;        /* of that note; 0: there is none */
	uint64_t   mark;        /* of the journal, behind the last own note */
	bool       may_clear, is_in_cluster;
};

static char *
make_root(const char *route_checksum, const char *name)
{
	g_autofree char *text = g_strconcat(route_checksum, name, NULL);
	g_autofree char *id = g_compute_checksum_for_string(G_CHECKSUM_SHA256, text, -1);

	return g_strdup_printf(NOTES_ROOT "%.*s", ID_SIZE, id);
}

Notes *
notes_new(VmqHost *host, const RemoteSettings *settings)
{
	Notes *notes = g_new0(Notes, 1);

	notes->host = host;
	notes->topics = g_ptr_array_ref(settings->topics);
	notes->name = g_strdup(settings->name);
	notes->client_id = g_strconcat(LOCAL_ID_PREFIX, settings->name, NULL);
	notes->filters = g_strconcat(BY_NAME, settings->name, NULL);
	notes->host_name = g_strconcat(HOSTS, settings->name, NULL);
	notes->root = make_root(settings->route_checksum, settings->name);
	if (!g_str_equal(settings->old_route_checksum, settings->route_checksum))
		notes->former_root = make_root(settings->old_route_checksum, settings->name);
	return notes;
}

void
notes_free(Notes *notes)
{
	g_ptr_array_unref(notes->topics);
	g_free(notes->name);
	g_free(notes->client_id);
	g_free(notes->filters);
	g_free(notes->host_name);
	g_free(notes->root);
	g_free(notes->former_root);
	g_free(notes);
}

/* ---- the store ---- */

VmqMsg *
notes_look_up(const char *topic)
{
	return vmq_retained_find(vmq_bytes(topic));
}

static bool
begins_with(VmqBytes bytes, const char *text)
{
	return bytes.size >= strlen(text) && memcmp(bytes.data, text, strlen(text)) == 0;
}

static VmqMsg *
find_note(const Notes *notes, const char *kind, const char *key)
{
	g_autofree char *topic = g_strconcat(notes->root, kind, key, NULL);

	return strlen(topic) <= UINT16_MAX ? notes_look_up(topic) : NULL;
}

static VmqRetainedScan *
scan_notes(const Notes *notes, const char *kind)
{
	g_autofree char *filter = g_strconcat(notes->root, kind, "#", NULL);

	return vmq_retained_scan_new(notes->host, filter);
}

static char *
read_key(const Notes *notes, const char *kind, const VmqMsg *note)
{
	VmqBytes topic = vmq_msg_get_topic(note);
	size_t   skipped = MIN(strlen(notes->root) + strlen(kind), topic.size);

	return g_strndup((const char *) topic.data + skipped, topic.size - skipped);
}

/* The payload of a note about `msg`, which is NULL or empty for a clearing. */
static VmqBytes
describe(const VmqMsg *msg, char text[TEXT_SIZE])
{
	if (msg == NULL || vmq_msg_get_payload(msg).size == 0)
		return vmq_bytes(CLEARED);
	g_snprintf(text, TEXT_SIZE, "%016" G_GINT64_MODIFIER "x", (guint64) vmq_msg_get_stamp(msg));
	return vmq_bytes(text);
}

/* What a client has published there is no note. */
static bool
says(const VmqMsg *note, VmqBytes expected)
{
	return note != NULL && vmq_msg_get_client_id(note) == NULL &&
	       vmq_msg_get_payload(note).size == expected.size &&
	       memcmp(vmq_msg_get_payload(note).data, expected.data, expected.size) == 0;
}

static bool
is_about(const VmqMsg *note, const VmqMsg *msg)
{
	char text[TEXT_SIZE];

	return says(note, describe(msg, text));
}

static bool
is_trace(const VmqMsg *note)
{
	return says(note, vmq_bytes(TRACE)) || says(note, vmq_bytes(UNDONE));
}

static void
write_note(const Notes *notes, const char *kind, const char *key, const VmqMsg *msg)
{
	g_autofree char *topic = g_strconcat(notes->root, kind, key, NULL);
	char             text[TEXT_SIZE];
	bool             is_clearing = vmq_msg_get_payload(msg).size == 0;

	vmq_publish(notes->host,
	            &(VmqDraft){.topic = vmq_bytes(topic),
	                        .payload = describe(msg, text),
	                        .expiry_s = is_clearing ? VMQ_NO_EXPIRY : vmq_msg_get_expiry_s(msg),
	                        .retain = true});
}

/* With this stamp, a note that another worker or node has written meanwhile stays. */
static void
replace_note(VmqHost *host, const VmqMsg *note, const char *payload)
{
	vmq_publish(host, &(VmqDraft){.topic = vmq_msg_get_topic(note),
	                              .payload = vmq_bytes(payload),
	                              .expiry_s = VMQ_NO_EXPIRY,
	                              .retain = true,
	                              .stamp = vmq_msg_get_stamp(note) + 1});
}

static void
remove_note(VmqHost *host, const VmqMsg *note)
{
	replace_note(host, note, "");
}

static void
drop_note(const Notes *notes, const char *kind, const char *key)
{
	g_autoptr(VmqMsg) note = find_note(notes, kind, key);

	if (note != NULL)
		remove_note(notes->host, note);
}

char *
notes_key_of(const VmqMsg *msg)
{
	VmqBytes topic = vmq_msg_get_topic(msg);

	return g_strndup((const char *) topic.data, topic.size);
}

Digest
notes_digest(const VmqMsg *msg)
{
	return msg != NULL ? message_digest(vmq_msg_get_payload(msg)) : 0;
}

bool
notes_is_brought(const Notes *notes, const VmqMsg *msg)
{
	return g_strcmp0(vmq_msg_get_client_id(msg), notes->client_id) == 0;
}

/* ---- the former ID ---- */

static bool
is_former_note(const Notes *notes, const VmqMsg *msg)
{
	return notes->former_root != NULL &&
	       begins_with(vmq_msg_get_topic(msg), notes->former_root) &&
	       vmq_msg_get_payload(msg).size > 0 && vmq_msg_get_client_id(msg) == NULL;
}

/*
 * A renamed note keeps its stamp, which is compared with those of messages. So it also replaces no
 * later note, and several nodes may rename it. The former one is removed first, as the store may be full.
 */
static void
rename_note(const Notes *notes, const VmqMsg *note)
{
	g_autofree char *rest = read_key(notes, "", note);
	g_autofree char *topic = g_strconcat(notes->root, rest, NULL);

	remove_note(notes->host, note);
	vmq_publish(notes->host,
	            &(VmqDraft){.topic = vmq_bytes(topic),
	                        .payload = vmq_msg_get_payload(note),
	                        .expiry_s = vmq_msg_get_expiry_s(note),
	                        .qos = vmq_journal_is_full() ? 0 : vmq_msg_get_qos(note),
	                        .retain = true,
	                        .stamp = vmq_msg_get_stamp(note)});
}

static void
on_former_topic(VmqMsg *msg, void *notes)
{
	if (is_former_note(notes, msg))
		rename_note(notes, msg);
}

void
notes_rename_former(Notes *notes)
{
	if (notes->former_root == NULL)
		return;

	g_autofree char *filter = g_strconcat(notes->former_root, "/#", NULL);
	VmqRetainedScan *scan = vmq_retained_scan_new(notes->host, filter);

	while (vmq_retained_scan_part(scan, on_former_topic, notes))
		continue;
	vmq_retained_scan_free(scan);
}

/* ---- out ---- */

bool
notes_comes_in(const Notes *notes, VmqBytes key)
{
	g_autoptr(GByteArray) there = g_byte_array_new();

	return topics_translate(notes->topics, SIDE_LOCAL, key, there) &&
	       topics_match(notes->topics, SIDE_REMOTE, (VmqBytes){there->data, there->len});
}

bool
notes_only_goes_out(const Notes *notes, const char *key)
{
	g_autoptr(GPtrArray) sources = topics_find_sources(notes->topics, key);

	return sources->len == 0 && !notes_comes_in(notes, vmq_bytes(key));
}

bool
notes_would_stray(const Notes *notes, const char *key, const VmqMsg *here)
{
	if (!notes_is_brought(notes, here))
		return false;

	g_autoptr(GByteArray) there = g_byte_array_new();
	g_autoptr(GByteArray) back = g_byte_array_new();

	return !topics_translate(notes->topics, SIDE_LOCAL, vmq_bytes(key), there) ||
	       !topics_translate(notes->topics, SIDE_REMOTE, (VmqBytes){there->data, there->len},
	                         back) ||
	       back->len != strlen(key) || memcmp(back->data, key, back->len) != 0;
}

/*
 * The node at which a message is published writes its note, as only that knows the publisher. A message
 * that only goes out needs none: it is sent on each connection.
 *
 * The note of a message from there stays until the store has what replaces it, which a restart can prevent.
 */
void
notes_watch(const Notes *notes, const VmqMsg *msg)
{
	VmqBytes topic = vmq_msg_get_topic(msg);

	if (is_former_note(notes, msg))
		rename_note(notes, msg);
	if (vmq_msg_get_origin(msg) != NULL || begins_with(topic, NOTES_ROOT))
		return;

	bool is_brought = notes_is_brought(notes, msg);
	bool goes_out = topics_match(notes->topics, SIDE_LOCAL, topic);

	if (!is_brought && !goes_out)
		return;

	g_autofree char *key = g_strndup((const char *) topic.data, topic.size);
	bool             is_clearing = vmq_msg_get_payload(msg).size == 0;

	if (is_brought && is_clearing)
		drop_note(notes, LISTED, key);
	if (!is_brought && (is_clearing || notes_comes_in(notes, topic)))
		write_note(notes, PENDING, key, msg);
	else if (is_brought && goes_out)
		notes_replace_pending(notes, key);
	else if (goes_out)
		drop_note(notes, PENDING, key);
}

bool
notes_is_pending(const Notes *notes, const char *key, const VmqMsg *here)
{
	g_autoptr(VmqMsg) note = find_note(notes, PENDING, key);

	return is_about(note, here);
}

bool
notes_has_trace(const Notes *notes, const char *key)
{
	g_autoptr(VmqMsg) note = find_note(notes, PENDING, key);

	return is_trace(note);
}

bool
notes_has_trace_of_clearing(const Notes *notes, const char *key)
{
	g_autoptr(VmqMsg) note = find_note(notes, PENDING, key);

	return says(note, vmq_bytes(UNDONE));
}

/* The note may be about a later message, which is still on its way from another node. */
static bool
is_taken(const VmqMsg *note, const char *key, Digest payload)
{
	g_autoptr(VmqMsg) here = notes_look_up(key);

	return notes_digest(here) == payload &&
	       (is_about(note, here) ||
	        (here != NULL && vmq_msg_get_stamp(note) < vmq_msg_get_stamp(here)));
}

void
notes_settle(const Notes *notes, const char *key, Digest payload, bool leaves_trace)
{
	g_autoptr(VmqMsg) note = find_note(notes, PENDING, key);

	if (note != NULL && (is_trace(note) ? !leaves_trace : is_taken(note, key, payload)))
		replace_note(notes->host, note, leaves_trace ? TRACE : "");
}

void
notes_replace_pending(const Notes *notes, const char *key)
{
	g_autoptr(VmqMsg) note = find_note(notes, PENDING, key);

	if (note != NULL && !is_trace(note))
		replace_note(notes->host, note, is_about(note, NULL) ? UNDONE : TRACE);
}

void
notes_drop_trace(const Notes *notes, const VmqMsg *note)
{
	if (is_trace(note))
		remove_note(notes->host, note);
}

VmqRetainedScan *
notes_scan_pending(const Notes *notes)
{
	return scan_notes(notes, PENDING);
}

char *
notes_read_key(const Notes *notes, const VmqMsg *note)
{
	return read_key(notes, PENDING, note);
}

/* ---- own ---- */

/* Takes the reference. */
static VmqMsg *
unless_of_client(VmqMsg *note)
{
	if (note != NULL && vmq_msg_get_client_id(note) != NULL)
		g_clear_pointer(&note, vmq_msg_unref);
	return note;
}

VmqMsg *
notes_get_own(const Notes *notes, const char *name)
{
	return unless_of_client(find_note(notes, OWN, name));
}

VmqMsg *
notes_get_filters(const Notes *notes)
{
	return unless_of_client(notes_look_up(notes->filters));
}

/* With QoS 1 the journal is written at once, but a full one takes only QoS 0. */
static void
write_own(Notes *notes, const char *topic, VmqBytes payload)
{
	g_autoptr(VmqMsg) old = notes_look_up(topic);

	if (old == NULL && payload.size == 0)
		return;
	vmq_publish(notes->host, &(VmqDraft){.topic = vmq_bytes(topic),
	                                     .payload = payload,
	                                     .expiry_s = VMQ_NO_EXPIRY,
	                                     .qos = vmq_journal_is_full() ? 0 : 1,
	                                     .retain = true});
	if (payload.size > 0)
		notes->mark = vmq_journal_mark();
}

void
notes_set_own(Notes *notes, const char *name, VmqBytes payload)
{
	g_autofree char *topic = g_strconcat(notes->root, OWN, name, NULL);

	write_own(notes, topic, payload);
}

void
notes_set_filters(Notes *notes, VmqBytes payload)
{
	g_autoptr(VmqMsg) old = notes_get_filters(notes);

	if (!says(old, payload))
		write_own(notes, notes->filters, payload);
}

char *
notes_get_host(const Notes *notes)
{
	g_autoptr(VmqMsg) note = unless_of_client(notes_look_up(notes->host_name));
	VmqBytes name = note != NULL ? vmq_msg_get_payload(note) : (VmqBytes){0};

	if (name.size == 0 || name.size > MAX_HOST_BYTES ||
	    !g_utf8_validate_len((const char *) name.data, name.size, NULL))
		return NULL;
	return g_strndup((const char *) name.data, name.size);
}

bool
notes_are_safe(const Notes *notes)
{
	return vmq_journal_is_full() || vmq_journal_is_safe(notes->mark);
}

/* ---- in ---- */

static void
review_listed(VmqMsg *note, void *data)
{
	const Notes     *notes = data;
	g_autofree char *key = read_key(notes, LISTED, note);
	g_autoptr(VmqMsg) here = *key != '\0' ? notes_look_up(key) : NULL;

	if (here == NULL || !is_about(note, here))
		remove_note(notes->host, note);
}

static void
remove_listed(VmqMsg *note, void *notes)
{
	remove_note(((const Notes *) notes)->host, note);
}

static void
each_listed(Notes *notes, void (*func)(VmqMsg *note, void *notes))
{
	VmqRetainedScan *scan = scan_notes(notes, LISTED);

	while (vmq_retained_scan_part(scan, func, notes))
		continue;
	vmq_retained_scan_free(scan);
}

static void
read_loss(Notes *notes)
{
	g_autoptr(VmqMsg) note = notes_get_own(notes, LOST);

	notes->lost = note != NULL ? vmq_msg_get_stamp(note) : 0;
}

void
notes_begin(Notes *notes, bool may_clear)
{
	notes->may_clear = may_clear;
	notes->is_in_cluster = vmq_choose_node(notes->name) != VMQ_NEXT;
	read_loss(notes);
	each_listed(notes, review_listed);
}

void
notes_lose_session(Notes *notes)
{
	each_listed(notes, remove_listed);
	notes_set_own(notes, FILTERS, (VmqBytes){0});
	if (notes->may_clear)
		notes_set_own(notes, LOST, vmq_bytes("1"));
	read_loss(notes);
}

void
notes_set_subscribed(Notes *notes)
{
	if (notes->may_clear && !notes_has_subscribed(notes))
		notes_set_own(notes, FILTERS, vmq_bytes("1"));
}

bool
notes_has_subscribed(const Notes *notes)
{
	g_autoptr(VmqMsg) note = notes_get_own(notes, FILTERS);

	return note != NULL;
}

bool
notes_is_of_session(const Notes *notes, const VmqMsg *here)
{
	return vmq_msg_get_stamp(here) > notes->lost;
}

/*
 * If a topic only comes in, its message names the bridge as the publisher, but not at other nodes. Nor
 * does it tell that a later session has listed it.
 */
void
notes_add_listed(Notes *notes, const char *key, Digest payload)
{
	g_autoptr(VmqMsg) here = notes->may_clear ? notes_look_up(key) : NULL;

	if (here == NULL || (notes_digest(here) != payload && !notes_is_brought(notes, here)))
		return;
	if ((notes->is_in_cluster || !notes_is_of_session(notes, here) ||
	     topics_match(notes->topics, SIDE_LOCAL, vmq_bytes(key))) &&
	    !notes_is_listed(notes, key, here))
		write_note(notes, LISTED, key, here);
}

void
notes_drop_listed(Notes *notes, const char *key)
{
	drop_note(notes, LISTED, key);
}

bool
notes_is_listed(const Notes *notes, const char *key, const VmqMsg *here)
{
	g_autoptr(VmqMsg) note = find_note(notes, LISTED, key);

	return is_about(note, here);
}

/* ---- ahead ---- */

/* The disk is full, so the note is written when the change is: as soon as there is room. */
void
notes_add_ahead(const Notes *notes, GHashTable *keys, const char *key)
{
	if (!g_hash_table_add(keys, g_strdup(key)))
		return;

	g_autofree char *topic = g_strconcat(notes->root, AHEAD, key, NULL);

	vmq_publish(notes->host, &(VmqDraft){.topic = vmq_bytes(topic),
	                                     .payload = vmq_bytes("1"),
	                                     .expiry_s = VMQ_NO_EXPIRY,
	                                     .retain = true});
}

typedef struct {
	const Notes *notes;
	GHashTable  *keys;
} AheadScan;

static void
on_ahead(VmqMsg *note, void *data)
{
	const AheadScan *scan = data;

	if (says(note, vmq_bytes("1")))
		g_hash_table_add(scan->keys, read_key(scan->notes, AHEAD, note));
}

void
notes_read_ahead(const Notes *notes, GHashTable *keys)
{
	VmqRetainedScan *scan = scan_notes(notes, AHEAD);

	while (vmq_retained_scan_part(scan, on_ahead, &(AheadScan){notes, keys}))
		continue;
	vmq_retained_scan_free(scan);
}

void
notes_drop_ahead(const Notes *notes, GHashTable *keys)
{
	GHashTableIter all;
	void          *key;

	g_hash_table_iter_init(&all, keys);
	while (g_hash_table_iter_next(&all, &key, NULL))
		drop_note(notes, AHEAD, key);
	g_hash_table_remove_all(keys);
}

/* ---- bridges that are gone ---- */

/* Clients may have used other topics below NOTES_ROOT before there were notes. */
static bool
has_form_of_note(VmqBytes topic)
{
	const size_t id_at = strlen(NOTES_ROOT), kind_at = id_at + ID_SIZE;

	for (size_t i = id_at; i < kind_at; i++)
		if (i >= topic.size || !g_ascii_isxdigit(topic.data[i]))
			return false;

	VmqBytes rest = {topic.data + kind_at, topic.size - kind_at};

	return begins_with(rest, PENDING) || begins_with(rest, LISTED) || begins_with(rest, OWN);
}

static bool
equals(VmqBytes bytes, const char *text)
{
	return bytes.size == strlen(text) && begins_with(bytes, text);
}

void
notes_sweep(VmqHost *host, const GPtrArray *all, const VmqMsg *msg)
{
	VmqBytes topic = vmq_msg_get_topic(msg);

	for (guint i = 0; i < all->len; i++) {
		const Notes *notes = all->pdata[i];

		if (begins_with(topic, notes->root) || is_former_note(notes, msg) ||
		    equals(topic, notes->filters) || equals(topic, notes->host_name))
			return;
	}

	bool has_name = begins_with(topic, BY_NAME) || begins_with(topic, HOSTS);

	if (has_form_of_note(topic) || (has_name && vmq_msg_get_client_id(msg) == NULL))
		remove_note(host, msg);
}
