/* SPDX-License-Identifier: Apache-2.0 */
/*
 * hold.h - why this node acknowledges nothing, as vmq_set_hold() has said
 *
 * Threads: any worker.        Memory: what is returned is valid until the end of the turn.
 */
#pragma once

#include <vibemq/control.h>

/* A sentence for operators; NULL: nothing is held back. */
const char *hold_explain(void);

/* Adds the members "hold" and "hold_text" to a line. */
void hold_put(VmqAnswer *answer);
