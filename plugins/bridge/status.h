/* SPDX-License-Identifier: Apache-2.0 */
/*
 * status.h - the command "bridges"
 *
 * Threads: control.
 */
#pragma once

#include <vibemq/control.h>

typedef struct {
	VmqHost         *host;
	const GPtrArray *remotes;
	bool             has_joined; /* until then, the cluster may still choose this node */
} StatusSource;

/* For vmq_commands_add(), with a StatusSource as their state. */
extern const VmqCommand status_commands[];
