/* SPDX-License-Identifier: Apache-2.0 */
/*
 * upgrade.h - waits until no node of the cluster needs the notes under their old ID
 *
 * A node before 0.8.0 knows only that ID, and may run a bridge until it is upgraded itself.
 *
 * Threads: control.
 */
#pragma once

typedef struct Upgrade Upgrade;

/* Call it when this node has joined. on_done() is called once, later, and may free the object. */
Upgrade *upgrade_new(void (*on_done)(void *data), void *data);
void     upgrade_free(Upgrade *upgrade);
