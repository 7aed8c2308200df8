/* SPDX-License-Identifier: Apache-2.0 */
/*
 * check_sync.h - refuses `sync: 1s` where sessions can move to other nodes
 *
 * A session's old node deletes it when the new node has acknowledged it. If that node has not written
 * it yet, a crash loses the whole session. The two settings belong to different plugins, which report
 * them in on_check (<internal/section.h>). The later report fails.
 *
 * Threads: control.
 */
#pragma once

/* Call it before the plugins check another configuration. */
void check_sync_reset(void);
