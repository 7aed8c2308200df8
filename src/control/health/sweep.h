/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sweep.h - scans all sessions for consumers whose messages wait too long or nearly fill the queue
 *
 * The scan runs on one worker thread after the other, in short steps, and reports its results to
 * findings.h. It is skipped while no message is queued or in flight, so that idle threads stay
 * asleep.
 *
 * Threads: the control thread.
 */
#pragma once

void sweep_begin(void); /* Starts a scan, unless one is already running. */
