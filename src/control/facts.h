/* SPDX-License-Identifier: Apache-2.0 */
/*
 * facts.h - what plugins add to the answer of "status": vmq_status_set()
 *
 * Owner:   itself, until the process ends.        Threads: control.
 */
#pragma once

#include <vibemq/control.h>

/* Adds them to the line that is open. */
void facts_put(VmqAnswer *answer);
