/* SPDX-License-Identifier: Apache-2.0 */
/*
 * facts.h - keeps the values that plugins add to the answer of "status" with vmq_status_set()
 *
 * Owner:   itself, until the process ends.        Threads: the control thread.
 */
#pragma once

#include <vibemq/control.h>

/* Adds each stored key and its value to the current line of the answer. */
void facts_put(VmqAnswer *answer);
