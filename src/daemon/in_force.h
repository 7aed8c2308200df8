/* SPDX-License-Identifier: Apache-2.0 */
/*
 * in_force.h - the commands "config" and "limits", which list the options in force
 *
 * Threads: control.
 */
#pragma once

#include "daemon/settings.h"

/*
 * Adds the commands, unless a plugin has taken their names; so call it after plugins_init().
 * `first` is the configuration of the start. The owner updates `*latest` and `*settings` in each
 * reload. All three must last until the commands have stopped.
 */
void in_force_start(const VmqConf *first, VmqConf *const *latest, const Settings *settings);

/* After each reload: has the nodes compare their limits, and how they authenticate clients. */
void in_force_add_digests(void);
