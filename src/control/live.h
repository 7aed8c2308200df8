/* SPDX-License-Identifier: Apache-2.0 */
/*
 * live.h - the command traffic: last values and rates of topics, one page of one branch at a time
 *
 * Threads: control.
 */
#pragma once

void live_start(void);
void live_stop(void);
