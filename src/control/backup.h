/* SPDX-License-Identifier: Apache-2.0 */
/*
 * backup.h - the commands with which vibemqctl reads a backup from a node
 *
 * backup-watch	Answers "watching", and then nothing until it is cancelled. Meanwhile the node lists
 *		the sessions that move (session/movers.h).
 * backup-read	Answers with lines of the type "data", which together are entries of
 *		journal/backup.h in base64. The argument `what` is one of:
 *
 *	settings	users, roles and bans
 *	retained	retained messages
 *	sessions	the sessions that have not moved, and a line "mover" for each other one
 *	movers		those of `keys`: each as a session if it is at rest here, else as a line
 *	keys		no data, but a line "session" with the key of each session, and a line
 *			"retained" with the counts that tell whether clients have retained anything
 *
 * Threads: each worker.
 */
#pragma once

#include <vibemq/control.h>

extern const VmqCommand backup_commands[];
