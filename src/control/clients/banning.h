/* SPDX-License-Identifier: Apache-2.0 */
/* banning.h - the commands ban, unban and bans */
#pragma once

/*
 * Registers the commands and starts enforcing bans. Call it on the control thread, before the
 * stored bans are loaded from the journal.
 */
void banning_start(void);
