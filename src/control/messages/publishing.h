/* SPDX-License-Identifier: Apache-2.0 */
/*
 * publishing.h - the commands "publish" and "bulk-publish"
 *
 * The answer "published" gives the same guarantee as a PUBACK: ask.c holds it back until the
 * journal has stored the message. The commands are throttled like one publishing client, so that
 * they cannot overload the link to another node.
 */
#pragma once

#include <vibemq/control.h>

extern const VmqCommand publishing_commands[];
