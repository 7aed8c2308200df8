/* SPDX-License-Identifier: Apache-2.0 */
/*
 * calls.h - the calls to the file system that have not returned yet
 *
 * A volume on the network can wait for ever, without an error. Another thread sees that here.
 *
 * Threads: any.
 */
#pragma once

#include <vibemq/types.h>

/* The rest of the block counts as one call. */
#define CALLS_WATCH() \
	G_GNUC_UNUSED __attribute__((cleanup(calls_end))) unsigned call_ = calls_begin()

unsigned calls_begin(void);
void     calls_end(const unsigned *slot);

/* Calls are numbered from 1 on. 0: all have returned. */
uint64_t calls_find_oldest(void);
