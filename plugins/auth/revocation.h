/* SPDX-License-Identifier: Apache-2.0 */
/*
 * revocation.h - whether the password with which a client has connected would still log in
 *
 * A new hash may be one of the same password. So the password of a user of a file or the database stays in memory
 * while its client is connected, and is verified against each new hash. The database is asked for the user's hash once
 * per rights_cache. Both wait behind logins, and the client stays connected meanwhile.
 *
 * Threads: the client's worker.
 */
#pragma once

#include "settings.h"

typedef enum {
	CREDENTIAL_HOLDS,
	CREDENTIAL_CHANGED, /* its user has another one */
	CREDENTIAL_REMOVED, /* its user cannot log in at all */
} CredentialState;

void revocation_start(_Atomic(Settings *) *settings); /* in init() */

/* In on_connect, when the client is let in. */
void revocation_keep(const Settings *settings, VmqConnect *connect);

/* In on_client_online. */
void revocation_watch(const VmqClient *client);

/* In on_review. If a check is needed, the client is reviewed again after that. */
CredentialState revocation_review(const Settings *settings, const Policy *policy,
                                  const VmqClient *client);
