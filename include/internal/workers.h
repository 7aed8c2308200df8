/* SPDX-License-Identifier: Apache-2.0 */
/* workers.h - what control can know of other workers without waking them; not installed, so it may change */
#pragma once

#include <vibemq/loop.h>

/*
 * Whether the worker sleeps, and no call or message waits for it. It has then handed over all that it has
 * written and sent, and its next turn sees all that the caller has done so far.
 */
VMQ_EXPORT bool vmq_worker_is_idle(unsigned worker);

/*
 * A counting filter of client identifiers, which must be started before there is any session. It has each
 * session until control has the last messages of that, and whatever the plugin adds (1) and removes (-1).
 * It may claim to have an identifier that it has not, but never the opposite. Control.
 */
VMQ_EXPORT void vmq_known_clients_start(void);
VMQ_EXPORT void vmq_known_clients_count(const char *client_id, int step);
VMQ_EXPORT bool vmq_known_clients_may_have(const char *client_id);
