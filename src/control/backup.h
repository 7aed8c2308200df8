/* SPDX-License-Identifier: Apache-2.0 */
/*
 * backup.h - the commands with which vibemqctl reads a backup from a node
 *
 * "backup-watch" answers with the line "watching", which has the newest `format` of backups that the
 * node knows, and then runs until it is cancelled. Meanwhile the node records which sessions move between
 * nodes (session/storage/movers.h), so that the backup misses none of them.
 *
 * "backup-read" answers with lines of the type "data". Together they hold backup entries
 * (journal/backup.h) in base64. The argument `what` selects the content:
 *
 *   settings     The users, roles and bans.
 *   retained     The retained messages.
 *   sessions-2   The sessions that have not moved since "backup-watch" began, in format 2. Each
 *                other session is only named, in a line of the type "mover".
 *   movers-2     The sessions that the argument `keys` names. One that is still moving, or has
 *                left this node, is again only named in a line "mover".
 *   keys         No entries, but a summary of what the node holds: a line "session" with the key
 *                of each session, and a line "retained" with counts of the retained messages.
 *
 * "backup-done" records the present time as that of the last complete backup, for all nodes.
 *
 * Threads: each worker.
 */
#pragma once

/* Adds the commands. Call it before the journal is read. */
void backup_start(void);
