/* SPDX-License-Identifier: Apache-2.0 */
/*
 * notes.h - what a bridge must still know of retained messages after a restart, or at another node
 *
 * A note is a retained message with QoS 0, so the journal and the cluster keep it as they keep the
 * message that it is about, and nobody waits for the disk. ID stands for the bridge's name, address and
 * topics; KEY is as in mirror.h.
 *
 *	$bridge/ID/out/KEY	It was changed or cleared here, and the other broker has not taken that.
 *	$bridge/ID/in/KEY	The other broker has this message, and lists it until it is cleared there.
 *	$bridge/ID/own/NAME	About the session there, with QoS 1: see proof.h and questions.h. The one
 *				called "lost" has the stamp of the last loss of that session, and
 *				"subscribed" says that it was asked for all filters.
 *	$bridge/ID/own/ahead/KEY  It went out while older messages waited there for room. The payload is "1".
 *	$bridge/filters/NAME	See stale_filters.h. It has the bridge's name instead of ID, so it outlasts other changes.
 *	$bridge/host/NAME	The host name in the default client identifier. It outlasts them, too.
 *
 * Otherwise the payload is "cleared", or the stamp of the message in 16 hexadecimal digits. A note that does not
 * fit what is stored means nothing. After a restart, a missing message alone does not count as cleared
 * here, so a loss cannot spread to the other broker.
 *
 * A change that is taken or replaced leaves a *trace*, the payload "trace" below out/, as long as queued
 * messages can still make the brokers differ. It wins no conflict, but has the topic compared even if it is empty.
 * The trace of a clearing that a message from there has replaced is "undone".
 *
 * Threads: control, unless a function says otherwise.
 * Fails:   a note is left out if the store refuses it, or if its topic would be too long.
 */
#pragma once

#include "common/message.h"
#include "common/settings.h"

#include <vibemq/broker.h>

#define NOTES_ROOT "$bridge/"

typedef struct Notes Notes;

Notes *notes_new(VmqHost *host, const RemoteSettings *settings);
void   notes_free(Notes *notes);

/* The retained message of this broker, as a reference; NULL: there is none. Any worker. */
VmqMsg *notes_look_up(const char *topic);

char *notes_key_of(const VmqMsg *msg); /* a copy of its topic */

/* Of such a message: its payload, 0 for NULL; and whether this node knows that the bridge published it. */
Digest notes_digest(const VmqMsg *msg);
bool   notes_is_brought(const Notes *notes, const VmqMsg *msg);

/* ---- the former ID ---- */

/*
 * Stored notes can have an ID that was derived differently from the same settings (docs/internals/stored-formats.md).
 * This renames them. notes_watch() renames those that arrive.
 */
void notes_rename_former(Notes *notes);

/* ---- out ---- */

/* Whether a topic that goes out also comes in. Any worker. */
bool notes_comes_in(const Notes *notes, VmqBytes key);

/* Whether no topic of the other broker leads to this key, and its messages do not come back. */
bool notes_only_goes_out(const Notes *notes, const char *key);

/* Whether the stored message has come in, and would go out to another topic than it came from. */
bool notes_would_stray(const Notes *notes, const char *key, const VmqMsg *here);

/* As on_retained_changed. Any worker. */
void notes_watch(const Notes *notes, const VmqMsg *msg);

/* Whether `here`, the stored message or NULL, is a change that the other broker has not taken. */
bool notes_is_pending(const Notes *notes, const char *key, const VmqMsg *here);

bool notes_has_trace(const Notes *notes, const char *key); /* of either kind */
bool notes_has_trace_of_clearing(const Notes *notes, const char *key);

/* The other broker has this payload. The change is over, unless this broker has another one by now. */
void notes_settle(const Notes *notes, const char *key, Digest payload, bool leaves_trace);

/* A message of the other broker replaces the change, which leaves a trace. */
void notes_replace_pending(const Notes *notes, const char *key);

void notes_drop_trace(const Notes *notes, const VmqMsg *note); /* another note stays */

/* Finds the notes of changes, and traces. notes_read_key() returns a copy of the key of one. */
VmqRetainedScan *notes_scan_pending(const Notes *notes);
char            *notes_read_key(const Notes *notes, const VmqMsg *note);

/* ---- in ---- */

/* A new connection. `may_clear`: the other broker can show on the next one what was cleared. */
void notes_begin(Notes *notes, bool may_clear);

/* The other broker has lost the session. What has come from it so far cannot look cleared. */
void notes_lose_session(Notes *notes);
bool notes_is_of_session(const Notes *notes, const VmqMsg *here); /* it was stored since */

/* The session there was asked for all filters. That holds until it is lost. */
void notes_set_subscribed(Notes *notes);
bool notes_has_subscribed(const Notes *notes);

/* Notes the stored message if it has this payload, or is another one that the bridge has brought. */
void notes_add_listed(Notes *notes, const char *key, Digest payload);
void notes_drop_listed(Notes *notes, const char *key);
bool notes_is_listed(const Notes *notes, const char *key, const VmqMsg *here);

/* ---- own ---- */

VmqMsg *notes_get_own(const Notes *notes, const char *name); /* a reference; NULL: there is none */
void notes_set_own(Notes *notes, const char *name, VmqBytes payload); /* an empty one removes it */

/* The same two for the note about the filters. */
VmqMsg *notes_get_filters(const Notes *notes);
void    notes_set_filters(Notes *notes, VmqBytes payload);

/* The host name that an earlier version has put into the client identifier, as a copy; or NULL. */
char *notes_get_host(const Notes *notes);

/* Whether those that were set would survive a crash. A full disk is not waited for. */
bool notes_are_safe(const Notes *notes);

/* ---- ahead ---- */

/* `keys` is a set that owns its strings. It also has those whose note was refused. */
void notes_add_ahead(const Notes *notes, GHashTable *keys, const char *key);
void notes_read_ahead(const Notes *notes, GHashTable *keys);
void notes_drop_ahead(const Notes *notes, GHashTable *keys); /* all */

/* ---- bridges that are gone ---- */

/* For a message below NOTES_ROOT: removes it if it is a note, but of none of `all`, a list of Notes. */
void notes_sweep(VmqHost *host, const GPtrArray *all, const VmqMsg *msg);
