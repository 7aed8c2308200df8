/* SPDX-License-Identifier: Apache-2.0 */
/*
 * audit.h - logs who has asked for a command that changes something, and how the command has ended
 *
 * The line "asked" is logged before the command runs, so that a crash cannot hide the request. A
 * second line says "done", "refused" (by all nodes), "failed in part" or "cancelled". Unless the
 * command was refused, the second line is also added to the node's timeline of events.
 * The commands publish and bulk-publish have only the second line, and if they succeed, it is
 * written at the end of the turn.
 *
 * A backup or a restore consists of many internal commands on one connection to the control socket.
 * That connection has one audit record for all of them; see audit_note_step().
 *
 * Owner:   the VmqAsk, or that connection.        Threads: the control thread.
 */
#pragma once

#include "control/common/commands.h"

typedef struct Audit Audit;

/* The internal command "audit-end", with which vibemqctl ends a backup or a restore. */
extern const VmqCommand audit_commands[];

/*
 * Creates the audit record of a request. `who` names the operator, and is logged without escaping.
 * The values of arguments are logged only if they are known not to be secret.
 *
 * `has_right` says whether the operator may make changes. If not, the log lines are rate-limited,
 * so that a read-only user cannot fill the log.
 *
 * Returns NULL for a dry run (an internal command with the argument "check"), which is not logged.
 */
Audit *audit_new(const char *who, const VmqRequest *request, bool has_right);

/*
 * Call it for each request on a connection to the control socket, whose record is `*audit`, or NULL.
 * The first step of a backup or a restore creates the record and logs "asked". The command
 * "audit-end" logs the outcome and frees the record.
 */
void audit_note_step(Audit **audit, const char *who, const VmqRequest *request);

/* Logs the line "asked". This function and the next two do nothing if `audit` is NULL. */
void audit_begin(const Audit *audit);

/* Reads a part of one node's answer, to learn whether the command has succeeded on that node. */
void audit_take(Audit *audit, VmqBytes lines, bool is_last);

/* Logs the outcome, which is "cancelled" unless `is_complete`, and frees the audit record. */
void audit_end(Audit *audit, bool is_complete);
