/* SPDX-License-Identifier: Apache-2.0 */
/* deprecated.h - names of earlier releases; the functions are declared in <vibemq/> */
#pragma once

/* Control, once, before the plugins start. */
void deprecated_register_counters(void);
