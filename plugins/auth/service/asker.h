/* SPDX-License-Identifier: Apache-2.0 */
/*
 * asker.h - asks the HTTP service about the topics of one connection, and remembers the answers
 *
 * A question waits for the client's rights_rate on its own worker. Then it waits on worker 0 for one of
 * the places that it shares with logins (checks.h), where the user names take turns.
 *
 * If the question for a packet fails and the last answer was a yes, that yes holds during rights_grace.
 * Once the outage is known, such a question does not wait for a place. Otherwise the asker pauses, and then has the broker ask again.
 * A reload ends the answers, but keeps their grace if the options of the source are the same.
 *
 * Threads: the client's worker.
 */
#pragma once

#include "common/source.h"

#include <internal/rights_service.h>

/* Registers the counters. Call it in init(). */
void askers_start(void);

/* VMQ_RULING_UNKNOWN if no answer is remembered. */
VmqRuling asker_look_up(VmqAsker *asker, VmqAccess *access);

/* As in VmqRightsService. `source` has a rights_url; if it is NULL, the question fails. */
void asker_ask(VmqAsker **own, const Source *source, const VmqAccess *access, VmqAskPurpose purpose,
               VmqRulingFunc done, void *data);
void asker_reset(VmqAsker *asker);
void asker_free(VmqAsker *asker);

/* Whether the client's topics need no question to this source, which has rights. */
bool asker_is_superuser(const Source *source, const VmqAccess *access);
