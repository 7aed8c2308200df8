/* SPDX-License-Identifier: Apache-2.0 */
/* relief.h - frees memory when it is short: the MemoryRelief of core/memory/memory.h */
#pragma once

#include <stdint.h>

/*
 * Closes connections to free `bytes`, or ends sessions if there are none to close. Retained messages are
 * never dropped. Control.
 */
void relief_free(uint64_t bytes);
