/* SPDX-License-Identifier: Apache-2.0 */
/*
 * try.h - the command "export-try", which shows what an export would send for a message
 *
 * Threads: the control thread. The rule runs on a thread of this command.
 */
#pragma once

#include <vibemq/control.h>
#include <vibemq/loop.h>

typedef struct {
	GPtrArray *const *settings; /* Where the plugin keeps the Settings of all exports. */
	VmqSerial        *serial;   /* NULL until the command is first used. */
} Trials;

void trials_init(Trials *trials, VmqHost *host, GPtrArray *const *settings);

/* Waits for the trials that are running. */
void trials_clear(Trials *trials);
