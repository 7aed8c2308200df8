/* SPDX-License-Identifier: Apache-2.0 */
/*
 * leftovers.h - ends the subscriptions at the other broker that the bridge no longer needs
 *
 * They would double messages. MQTT cannot list a session's subscriptions, so a note has all filters that the session
 * may have. A filter that was removed from the options, or is covered, ends only after the broker has sent its queue
 * and has granted the present filters. So no message is lost.
 *
 * Threads: control.
 */
#pragma once

#include "retained/notes.h"
#include "setup/subscriptions.h"

typedef struct Leftovers Leftovers;

/* All of these must live as long. `remote` are the subscriptions there. */
Leftovers *leftovers_new(Relay *relay, const Subscriptions *remote, Notes *notes);
void       leftovers_free(Leftovers *leftovers);

/* Notes the present filters. The bridge may subscribe when that note is safe. */
void leftovers_begin(Leftovers *leftovers, bool has_session);

/* Call it while the queue there is over, and the bridge has begun to subscribe. */
void leftovers_step(Leftovers *leftovers);

/* The connection has ended, by the broker if `is_closed`. Returns whether an UNSUBSCRIBE may be the reason. */
bool leftovers_end(Leftovers *leftovers, bool is_closed);
