/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sealed_copy.h - reads the deliveries that the segments of a queue had at one moment
 *
 * It uses each segment until it has read it, so the queue may go on, move or end meanwhile.
 *
 * Threads: the worker of the session; sealed_copy_free() on any.
 */
#pragma once

#include "session/session_priv.h"

typedef struct SealedCopy SealedCopy;

SealedCopy *sealed_copy_new(const Session *session); /* NULL: it has no segments */
void        sealed_copy_free(SealedCopy *copy);      /* accepts NULL */

/* False: it waits for a read, has failed, or has ended. The caller clears the delivery. */
bool sealed_copy_next(SealedCopy *copy, Delivery *delivery);

bool        sealed_copy_is_waiting(const SealedCopy *copy);
bool        sealed_copy_has_ended(const SealedCopy *copy);
const char *sealed_copy_get_failure(const SealedCopy *copy); /* for an operator; NULL: none */
