/* SPDX-License-Identifier: Apache-2.0 */
/*
 * history_copies.h - copies events about message losses and health to the other nodes
 *
 * The copies let operators see these events after this node has died. They are sent with the
 * internal command "timeline-copy".
 *
 * There are no periodic retries. Events that no node has confirmed are sent again with the next new
 * event, or when a link to another node has changed.
 *
 * Owner:   socket.c.        Threads: the control thread.
 */
#pragma once

/* Prepares for sending, and registers the command that receives the events of other nodes. */
void history_copies_start(void);

void history_copies_stop(void);

/* Schedules the unconfirmed events to be sent, if there has been a new event since the last try. */
void history_copies_send(void);
