/* SPDX-License-Identifier: Apache-2.0 */
/* settings.h - reads an entry of `to`, and the files that it names */
#pragma once

#include "driver.h"

extern const VmqOption export_options[];

/* NULL with `error`. g_atomic_rc_box_acquire() takes another reference. */
Settings *settings_new(const VmqConf *conf, GError **error);
void      settings_unref(void *settings);
