/* SPDX-License-Identifier: Apache-2.0 */
/* compose.h - makes a message from the arguments of the command publish */
#pragma once

#include <internal/compose.h>

extern const VmqArgument compose_arguments[];

/*
 * Builds the message. If the arguments do not describe a message that a client could publish,
 * writes an error to `answer` and returns NULL.
 */
Composed *compose_new(const VmqRequest *request, VmqAnswer *answer);
