/* SPDX-License-Identifier: Apache-2.0 */
/* inside.h - the sessions of plugins that use vmq_stream_connect_inside(); not installed, so it may change */
#pragma once

#include <vibemq/types.h>

/*
 * Ends all subscriptions of the plugin's session except `filters`, a list that it takes. Queued messages stay.
 * With an empty list, it ends a session that had no subscription, message, packet identifier or connection left.
 *
 * It happens a little later, and only if the session is on this node. Any worker.
 */
VMQ_EXPORT void vmq_inside_keep_filters(const char *client_id, char **filters);
