/* SPDX-License-Identifier: Apache-2.0 */
/*
 * recent.h - the latest receipts of each worker, and the command "receipts", which lists those of a client
 *
 * Threads: recent_add() on any worker, the others on control.
 */
#pragma once

#include <vibemq/plugin.h>

typedef struct Recent Recent;

Recent *recent_new(VmqHost *host); /* in init(), as it adds the command */
void    recent_free(Recent *recent);

/* `name` is the outcome's, and static. `id` is the message's; its data is NULL if there is none. */
void recent_add(Recent *recent, const char *name, const VmqOutcome *outcome, VmqBytes id);
