/* SPDX-License-Identifier: Apache-2.0 */
/*
 * audit.h - the lines in the log that say who has asked for a change, and how it has ended
 *
 * A command that runs has the line "asked" first, so that a crash cannot hide it. The last line says
 * "done", "refused" (by all nodes), "failed in part" or "cancelled". Unless the command was
 * refused, that line is also an event of the timeline.
 *
 * Owner:   the VmqAsk.        Threads: control.
 */
#pragma once

#include "control/commands.h"

typedef struct Audit Audit;

/*
 * `who` is written as it is. Passwords, payloads and other values of unknown kinds are left out.
 * Without `has_right`, the lines are limited, as whoever may only read could fill the log.
 * NULL: the request only checks whether a change is possible.
 */
Audit *audit_new(const char *who, const VmqRequest *request, bool has_right);

/* These accept NULL. */
void audit_begin(const Audit *audit);
void audit_take(Audit *audit, VmqBytes lines, bool is_last); /* a part of one node's answer */
void audit_end(Audit *audit, bool is_complete);              /* frees it */
