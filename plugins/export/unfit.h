/* SPDX-License-Identifier: Apache-2.0 */
/* unfit.h - counts and logs the values and times that a target has not got as they were sent */
#pragma once

#include "item.h"

void unfit_register_counters(void);

/* Once for each item that the target has taken, so that repetitions do not count. Any thread. */
void unfit_report(const Item *item, const char *export_name);
