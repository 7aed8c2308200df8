/* SPDX-License-Identifier: Apache-2.0 */
/*
 * hold.h - why this node acknowledges nothing, as vmq_set_hold() has said
 *
 * Threads: any worker.        Memory: what is returned is valid until the end of the turn.
 */
#pragma once

/* A sentence for operators; NULL: there is no hold, or only a partial one. */
const char *hold_explain(void);

/* Returns the name of any hold, or "none", and sets `text` to its sentence or NULL. */
const char *hold_get(const char **text);
