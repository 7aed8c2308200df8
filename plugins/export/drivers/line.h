/* SPDX-License-Identifier: Apache-2.0 */
/* line.h - formats a message as a point in InfluxDB's line protocol */
#pragma once

#include "common/driver.h"

/* Appends the item as one line and returns NULL. On failure, appends nothing and returns why. */
const char *line_append(GString *out, const Settings *settings, Item *item);
