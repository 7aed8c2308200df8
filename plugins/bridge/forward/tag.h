/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tag.h - the User Property by which a bridge recognizes its own retained messages at the other broker
 *
 * If that broker goes back to an older state, it lists an old value. A client may also have set the same value again,
 * but that message has no tag. The tag has 16 hexadecimal digits from a checksum of the bridge's client identifier, the
 * topic and the payload, so it does not fit a message that has copied it. Then come 16 for the stamp at this broker.
 *
 * Pure.
 * Threads: control.
 */
#pragma once

#include "common/message.h"

#include "base/buf.h"

/* `topic` is that of the other broker. */
void tag_append(Buf *properties, const char *client_id, VmqBytes topic, const Message *message);

/* The stamp in this bridge's tag of a message from there; 0: it has none. */
uint64_t tag_read(const char *client_id, const Message *message);
