/* SPDX-License-Identifier: Apache-2.0 */
/*
 * round.h - writes everything again that the journal still has to know
 *
 * The plugin that keeps the journal asks for such a round when the journal has grown. Then each
 * worker writes its sessions, and control the retained messages, a little in each turn. When all
 * are done, what was written before the round is no longer needed.
 *
 * Threads: control.
 */
#pragma once

/* For journal_set_round(). */
void round_begin(void);

/* Right after journal_stop(): no part of a round goes on, or begins. */
void round_abandon(void);

/* Frees what an unfinished round uses. No worker runs any more but control. */
void round_stop(void);
