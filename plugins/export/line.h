/* SPDX-License-Identifier: Apache-2.0 */
/* line.h - a message as a point of InfluxDB's line protocol */
#pragma once

#include "driver.h"

/* Appends one line and returns NULL; or appends nothing, and returns why. */
const char *line_append(GString *out, const Settings *settings, Item *item);
