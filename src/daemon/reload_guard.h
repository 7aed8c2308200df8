/* SPDX-License-Identifier: Apache-2.0 */
/*
 * reload_guard.h - refuses a reload that would open more than the new configuration does
 *
 * A reload opens listeners at once, but only a restart loads a plugin. So no listener may be added
 * or changed while the configuration names a plugin that could keep clients out, and is not running.
 *
 * Threads: control.
 */
#pragma once

#include <vibemq/conf.h>

/* The domain of the refusal. Its message begins with the remedy. */
#define RELOAD_GUARD_ERROR g_quark_from_static_string("reload-guard")

/* `running` is the configuration of the start or of the last reload. Both trees have been checked. */
bool reload_guard_check(const VmqConf *running, const VmqConf *next, GError **error);
