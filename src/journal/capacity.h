/* SPDX-License-Identifier: Apache-2.0 */
/*
 * capacity.h - how much more the journal can take, as its plugin says
 *
 * Threads: any worker; capacity_get_allocated() on any thread.
 */
#pragma once

#include <vibemq/types.h>

/* `store` is that of the plugin. What cannot wait may use a reserve. */
bool capacity_has_room(void *store, uint64_t needed, bool can_wait);

/* The part of the room which is in files already, so that other programs cannot take it. */
uint64_t capacity_get_allocated(void);
