/* SPDX-License-Identifier: Apache-2.0 */
/*
 * pasts.h - when shared groups existed that have ended
 *
 * Time is Router.last_group, which counts the beginnings and ends of groups, and wraps around.
 *
 * Owner:   the router, which provides locking.
 * Memory:  each name once, and eight bytes for each end.
 */
#pragma once

#include <glib.h>
#include <stdbool.h>
#include <stdint.h>

typedef struct {
	GHashTable *spans; /* by name; NULL: there are none */
} Pasts;

/* It existed from `begin` until just before `end`, which is later than all times so far. */
void pasts_add(Pasts *pasts, const char *group, uint32_t begin, uint32_t end);
bool pasts_have(const Pasts *pasts, const char *group, uint32_t time);
void pasts_clear(Pasts *pasts);
