/* SPDX-License-Identifier: Apache-2.0 */
/*
 * recheck.h - asks the rights service again and again about the subscriptions of a connected client
 *
 * A *pass* asks about the subscriptions that are not granted (session/rights/consent.h), and about the others if the
 * service's terms say so. No packet waits for it, and a question that fails changes nothing.
 *
 * Owner:   the connection's inquiry, which frees it when a revalidation begins.
 */
#pragma once

#include "session/session.h"

typedef struct Recheck Recheck;

Recheck *recheck_new(const VmqClient *client, Session *session); /* NULL: nothing needs one */
void     recheck_free(Recheck *recheck);
