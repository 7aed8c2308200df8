/* SPDX-License-Identifier: Apache-2.0 */
/*
 * publishing.h - the commands publish and bulk-publish
 *
 * A line "published" is like a PUBACK: ask.c holds it back until the journal has the message. These
 * commands are throttled like one client, so that they cannot overrun the link to another node.
 */
#pragma once

#include <vibemq/control.h>

extern const VmqCommand publishing_commands[];
