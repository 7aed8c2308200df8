/* SPDX-License-Identifier: Apache-2.0 */
/*
 * will.h - the Will Message of a client, published unless it disconnects normally [MQTT-3.1.2-8]
 *
 * Owner:   a session.   Memory: holds copies.
 */
#pragma once

#include "core/common/presence.h"

#include <vibemq/client.h>
#include <vibemq/message.h>

typedef struct Will Will;

/* Copies the message, and the id of its client. `delay_s` is the Will Delay Interval. */
Will    *will_new(const VmqDraft *draft, uint32_t delay_s);
void     will_free(Will *will); /* accepts NULL */
uint32_t will_delay_s(const Will *will);

/* The message, with a client of which only `id` and `protocol` are set. Borrowed. */
const VmqDraft *will_draft(const Will *will);
size_t   will_bytes(const Will *will); /* of memory; 0 for NULL */

/* Copies what is known of the client only since it is connected, and notes the time for a retained will. */
void will_set_client(Will *will, const VmqClient *client);

/* The connection that has brought it. The bytes are borrowed, and empty if it has no name. */
void     will_set_connection(Will *will, ConnectionName name);
VmqBytes will_connection(const Will *will);

/* The client has left. What other nodes publish later may be its own: `newest` is as in publish_will(). */
void will_set_newest(Will *will, uint64_t newest);

/* Whether the last review of the session's rights has denied it. Then it exists only in memory. */
void will_set_denied(Will *will, bool is_denied);
bool will_is_denied(const Will *will);

/*
 * Asks the plugins first whether the client may still publish this, as their rules may have changed
 * since CONNECT. `username` and `publisher` are those of the session, and `is_kept` as in
 * publish_will(). An outdated will (core/common/presence.h) is not published. False: it is denied.
 */
bool will_publish(const Will *will, const char *username, VmqAddr publisher, bool is_kept);
