/* SPDX-License-Identifier: Apache-2.0 */
/* scenario.h - the scenarios of vibemq-bench: which clients there are, and what they do when */
#pragma once

#include "tools/bench/load.h"

/* Runs the plan's scenario. After a failure the result is incomplete, and run->failure is set. */
void scenario_run(Run *run, Result *result);
