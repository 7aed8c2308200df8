/* SPDX-License-Identifier: Apache-2.0 */
/* utf8.h - checks UTF-8 */
#pragma once

#include <vibemq/types.h>

/*
 * A string of MQTT must be well-formed (RFC 3629) and have no U+0000 [MQTT-1.5.4-1, MQTT-1.5.4-2].
 */
bool mqtt_utf8_is_valid(VmqBytes string);

/* A payload with Payload Format 1 must be well-formed, but may have U+0000 (3.3.2.3.2). */
bool mqtt_utf8_is_text(VmqBytes payload);

/*
 * Whether a valid string has a code point for which a receiver may close its connection (1.5.4): a control
 * character, U+0001 to U+001F or U+007F to U+009F, or a noncharacter of Unicode, such as U+FFFF.
 */
bool mqtt_utf8_has_control(VmqBytes string);

/* Returns up to `most` bytes from the beginning of `text`, and does not split a character. */
VmqBytes mqtt_utf8_cut(VmqBytes text, size_t most);
