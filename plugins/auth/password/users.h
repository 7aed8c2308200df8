/* SPDX-License-Identifier: Apache-2.0 */
/* users.h - the users of a password file, or those of accounts.h, as a source */
#pragma once

#include "common/checks.h"
#include "password/passwd.h"
#include "common/source.h"

/*
 * A `passwd` of NULL stands for the accounts. Passwords are checked by `checks`. Both must live
 * longer. So must `of_files`, the decoys of all password files that are asked beside this source.
 */
Source *users_new(const Passwd *passwd, const Decoys *of_files, Checks *checks);

/*
 * VmqOperators.check() for a user of accounts.h. With `why_not`, a static string for the log, the user need
 * not exist, and is refused as if the password were wrong.
 */
void *users_check_login(Checks *checks, const VmqLoginAttempt *attempt, const char *why_not);

/* A hash of so many rounds costs about as much as a TLS handshake, so it does not wait in the queue. */
#define USERS_MAX_FAST_ROUNDS 1000u

/* Why the password cannot be right, whatever the hash is; NULL: it can. */
const char *users_find_password_fault(const VmqBytes *password);
