/* SPDX-License-Identifier: Apache-2.0 */
/* batch.h - gives a batch to a driver, and finds its bad messages */
#pragma once

#include "driver.h"

/* Decides the fate of each item. False, with an error that may be logged: some are still open. */
bool batch_run(Attempt *attempt, void **state, const GPtrArray *items);
