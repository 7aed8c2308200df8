/* SPDX-License-Identifier: Apache-2.0 */
/* banning.h - the commands ban, unban and bans */
#pragma once

/* Adds the commands, and puts bans in force. Control, before the registry is restored. */
void banning_start(void);
