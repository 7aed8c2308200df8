/* SPDX-License-Identifier: Apache-2.0 */
/* messages.h - the command that lists and clears retained messages */
#pragma once

#include <vibemq/control.h>

#define DISK_IS_FULL "the disk of the journal is full: free some space"

extern const VmqCommand messages_commands[];

/* Adds the members that describe a retained message to a line. See value_put(). */
void messages_put(const VmqRequest *request, VmqAnswer *answer, const VmqMsg *msg,
                  size_t value_bytes);

/* The argument qos, or `fallback` without it. -1: it is wrong, and `answer` has the error. */
int messages_read_qos(const VmqRequest *request, VmqAnswer *answer, int fallback);
