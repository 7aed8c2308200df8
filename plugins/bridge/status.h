/* SPDX-License-Identifier: Apache-2.0 */
/*
 * status.h - the command "bridges", and their part of the verdict
 *
 * Threads: control.
 */
#pragma once

#include <vibemq/control.h>

typedef struct {
	const GPtrArray *remotes;
	bool             has_joined; /* until then, the cluster may still choose this node */
} StatusSource;

/* For vmq_commands_add(), with a StatusSource as their state. */
extern const VmqCommand status_commands[];

void status_check_health(void *state, VmqHealth *health); /* with the same state */
