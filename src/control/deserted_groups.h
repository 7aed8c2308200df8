/* SPDX-License-Identifier: Apache-2.0 */
/*
 * deserted_groups.h - warns in the log and the timeline when a shared group loses its last member
 *
 * route/desertion.h says when that is. The verdict does not change, as the group may have ended on purpose.
 *
 * Threads: control.
 */
#pragma once

void deserted_groups_start(void);
void deserted_groups_stop(void); /* also without a start */
