/* SPDX-License-Identifier: Apache-2.0 */
/*
 * deserted_groups.h - warns when a shared subscription group loses its last member
 *
 * route/desertion.h detects the loss. The warning goes to the log and to the timeline of events.
 * The node still counts as healthy, because the members may have unsubscribed on purpose.
 *
 * Threads: the control thread.
 */
#pragma once

void deserted_groups_start(void);

/* Stops the warnings. It may be called without deserted_groups_start(). */
void deserted_groups_stop(void);
