/* SPDX-License-Identifier: Apache-2.0 */
/* compose.h - makes a message from the arguments of the command publish */
#pragma once

#include <vibemq/control.h>

extern const VmqArgument compose_arguments[];

typedef struct {
	VmqDraft    draft; /* points into the other members */
	char       *topic;
	GByteArray *payload, *properties;
} Composed;

/* NULL: a client could not publish such a message either, and `answer` has the error. */
Composed *compose_new(const VmqRequest *request, VmqAnswer *answer);
void      compose_free(void *composed);
