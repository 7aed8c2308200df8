/* SPDX-License-Identifier: Apache-2.0 */
/* inside.h - for plugins that use vmq_stream_connect_inside(); not installed, so it may change */
#pragma once

#include <vibemq/message.h>

/*
 * Ends all subscriptions of the plugin's session except `filters`, a list that it takes. Queued messages stay.
 * With an empty list, it ends a session that had no subscription, message, packet identifier or connection left.
 *
 * It happens a little later, and only if the session is on this node. Any worker.
 */
VMQ_EXPORT void vmq_inside_keep_filters(const char *client_id, char **filters);

/* A new reference to what a subscription to exactly this topic would get, or NULL. Any worker. */
VMQ_EXPORT VmqMsg *vmq_retained_find(VmqBytes topic);
