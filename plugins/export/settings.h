/* SPDX-License-Identifier: Apache-2.0 */
/* settings.h - reads the configuration of one export, and the files that its options name */
#pragma once

#include "common/driver.h"

extern const VmqOption export_options[];

/*
 * Returns the settings, or NULL after setting `error`. They are reference-counted:
 * g_atomic_rc_box_acquire() adds a reference, and settings_unref() drops one.
 */
Settings *settings_new(const VmqConf *conf, GError **error);
void      settings_unref(void *settings);

/* Returns settings without a name, topics or target, to try a query before its export exists. */
Settings *settings_new_draft(void);
