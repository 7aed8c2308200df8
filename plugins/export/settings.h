/* SPDX-License-Identifier: Apache-2.0 */
/* settings.h - reads an entry of `to`, and the files that it names */
#pragma once

#include "driver.h"

extern const VmqOption export_options[];

/* NULL with `error`. Any thread may take and release references. */
Settings *settings_new(const VmqConf *conf, GError **error);
Settings *settings_ref(Settings *settings);
void      settings_unref(void *settings);
