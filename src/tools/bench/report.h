/* SPDX-License-Identifier: Apache-2.0 */
/* report.h - prints the result of a run, for people or as JSON */
#pragma once

#include "tools/bench/measure.h"
#include "tools/bench/plan.h"

void report_text(const Plan *plan, const Result *result);
void report_json(const Plan *plan, const Result *result, const char *failure);
