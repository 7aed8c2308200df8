/* SPDX-License-Identifier: Apache-2.0 */
/*
 * live.h - the command "traffic", which shows the last payload and the message rate of topics
 *
 * Each request returns one page of one branch of the topic tree.
 *
 * Threads: the control thread.
 */
#pragma once

void live_start(void);
void live_stop(void);
