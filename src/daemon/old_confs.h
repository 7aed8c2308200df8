/* SPDX-License-Identifier: Apache-2.0 */
/*
 * old_confs.h - keeps the configurations that reloads have replaced, as long as they may be used
 *
 * The first one stays, as it has the options that need a restart. So do those from which a plugin
 * has an option in force, and the previous one. Anything else must copy the texts that it keeps.
 *
 * Threads: control.
 */
#pragma once

#include <vibemq/conf.h>

/* Takes ownership of `conf`. The broker and the plugins must have their new settings already. */
void old_confs_add(VmqConf *conf);

/* Frees all of them, after the plugins were unloaded. */
void old_confs_free(void);
