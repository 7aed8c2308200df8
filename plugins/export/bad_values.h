/* SPDX-License-Identifier: Apache-2.0 */
/* bad_values.h - counts and logs values that the target could not store, and unusable timestamps */
#pragma once

#include "common/item.h"

void bad_values_register_counters(void);

/*
 * Adds the item's unstored values and missing timestamp to the metrics, and logs a rate-limited
 * warning. Call it once, when the item is accepted or skipped, so that retries do not count. Any
 * thread may call it.
 */
void bad_values_report(const Item *item, const char *export_name);
