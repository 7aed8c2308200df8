/* SPDX-License-Identifier: Apache-2.0 */
/*
 * load.h - makes a session from its records: after a restart, in a move, and from a backup
 *
 * The three steps follow each other in this order. A move and a backup repeat the last two for each further part.
 * If the client has a session here already, merge_begin() replaces the first.
 *
 * Threads: the worker of the session.
 */
#pragma once

#include "session/storage/stored.h"

/* `settings` is a RECORD_SESSION. `will` may be NULL. FROM_JOURNAL leaves the will and the timers to restore.c. */
Session *load_session(const Record *settings, const ImageRecord *will, Origin origin);

/* The subscriptions, and the identifiers of the QoS 2 messages that the client has not released. */
void load_subscriptions(Session *session, const ImageSession *stored, Origin origin);

void load_messages(Session *session, const ImageSession *stored, Origin origin);

/* For records of a move whose session ends here: shared groups get their messages back, and the others an outcome. */
void load_discard(const SessionOwner *owner, const ImageSession *stored, const char *why);
