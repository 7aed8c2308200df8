/* SPDX-License-Identifier: Apache-2.0 */
/*
 * stale_filters.h - ends the subscriptions at the other broker that the bridge no longer needs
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

typedef struct StaleFilters StaleFilters;

/* Creates the tracker for `remote`, the other broker's subscriptions. All arguments must outlive it. */
StaleFilters *stale_filters_new(Relay *relay, const Subscriptions *remote, Notes *notes);
void          stale_filters_free(StaleFilters *stale);

/* Notes the present filters. The bridge may subscribe when that note is safe. */
void stale_filters_begin(StaleFilters *stale, bool has_session);

/*
 * Unsubscribes from the stale filters. Call it once the other broker has sent its queue, and the
 * bridge has begun to subscribe.
 */
void stale_filters_step(StaleFilters *stale);

/*
 * Records that the connection has ended; `is_closed` says that the other broker has closed it.
 * Returns whether an UNSUBSCRIBE may be the reason.
 */
bool stale_filters_end(StaleFilters *stale, bool is_closed);
