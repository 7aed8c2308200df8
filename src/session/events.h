/* SPDX-License-Identifier: Apache-2.0 */
/*
 * events.h - publishes that clients have connected and disconnected (docs/applications.md)
 *
 * The session of a connected client has an *announcement*: the topic and the members of the event
 * for the end of its connection. The journal keeps that with the session, as it keeps a will, so
 * whoever restores the session after a crash reports the end. The event `connected` waits until
 * the journal is safe; otherwise a crash could leave a client online for ever.
 *
 * Both stamps of a connection are fixed at its beginning. So its end sorts before the next
 * connection, however late it is reported.
 *
 * *Members* are JSON without the braces, each with a comma in front: ,"a":1,"b":2
 *
 * Owner:   a session.        Threads: its worker; any for the switch.
 */
#pragma once

#include "session/session.h"

typedef struct Announcement Announcement;

/* The option client_events. It applies to new connections. */
void events_set_on(bool on);
bool events_are_on(void);

/* The session has just been attached. `of_both` and `of_connected` are members of the events. */
void events_begin(Session *session, const char *of_both, const char *of_connected);

/*
 * Take the announcement before session_detach(), which may free the session; NULL: it has none.
 * events_end() then publishes and frees it. `reason` is a word, and `properties` a JSON object or NULL.
 */
Announcement *events_take(Session *session);
void          events_end(Announcement *announcement, const char *reason, const char *properties);
