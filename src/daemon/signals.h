/* SPDX-License-Identifier: Apache-2.0 */
/*
 * signals.h - turns signals into calls on the loop of the main thread
 *
 * Threads: control.
 */
#pragma once

/* Call it before any thread is made, because threads inherit the mask. */
void signals_block(void);

/*
 * Call it after signals_block(). Until that is called again, SIGTERM and SIGINT end the process at
 * once, unless its parent has blocked them.
 */
void signals_allow_stop(void);

/* Replaces an earlier watch. If `reload` is NULL, all but SIGTERM and SIGINT wait for a later one. */
void signals_watch(void (*stop)(const char *signal_name), void (*reload)(void));

/* Makes SIGTERM pending again. All signals wait for the next signals_watch(). */
void signals_put_back(void);

void signals_unwatch(void); /* also if there is no watch */
