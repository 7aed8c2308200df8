/* SPDX-License-Identifier: Apache-2.0 */
/*
 * history_copies.h - sends losses and verdicts to the other nodes, so that they outlive this one
 *
 * Nothing is sent while nothing happens. Events that no node has confirmed are sent again with the next
 * one, and when a link to another node has changed. Nodes of 0.3.0 answer that they lack the command.
 *
 * Owner:   socket.c.        Threads: control.
 */
#pragma once

void history_copies_start(void); /* also adds the command that takes the events of other nodes */
void history_copies_stop(void);

void history_copies_send(void); /* if there is a reason to */
