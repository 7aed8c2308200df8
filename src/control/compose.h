/* SPDX-License-Identifier: Apache-2.0 */
/* compose.h - makes a message from the arguments of the command publish */
#pragma once

#include <vibemq/control.h>

extern const VmqArgument compose_arguments[];

typedef struct {
	VmqDraft    draft; /* The message to publish. It points into the members below. */
	char       *topic;
	GByteArray *payload, *properties;
} Composed;

/*
 * Builds the message. If the arguments do not describe a message that a client could publish,
 * writes an error to `answer` and returns NULL.
 */
Composed *compose_new(const VmqRequest *request, VmqAnswer *answer);
void      compose_free(void *composed);
