/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sweep.h - searches all sessions for consumers that are late or nearly full, for findings.h
 *
 * A sweep visits one worker after the other, in short steps. While no message waits, it wakes none.
 *
 * Threads: control.
 */
#pragma once

void sweep_begin(void); /* unless one is running */
