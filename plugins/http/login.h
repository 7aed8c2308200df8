/* SPDX-License-Identifier: Apache-2.0 */
/*
 * login.h - a user exchanges its password for a token that every node accepts
 *
 * No node stores a login. The token is signed with a key of the user in the registry, and for one version
 * of the user. So any change of the user ends all of its logins, and so does a logout, which replaces
 * the key. The key is an entry of its own: as a part of the user's, a logout at one node could overwrite
 * the loss of a right at another.
 *
 * A login also gives the browser a proof, which lets its later attempts pass those of strangers
 * (login_pace.h). It grants nothing else, so it outlasts a logout and changes of the user.
 *
 * There is no cookie, which a browser would also send for other sites, and to other ports.
 *
 * Threads: control.
 */
#pragma once

#include "access.h"
#include "server.h"

#define LOGIN_BODY_BYTES 4096
#define LOGIN_HAS_ENDED  "this login has ended: log in again"

typedef enum {
	LOGIN_NONE,  /* the request has no token of a login */
	LOGIN_ENDED, /* or it never was valid */
	LOGIN_VALID,
} LoginState;

/* Fills in `holder` if the login is valid. */
LoginState login_find(const VmqHttpRequest *request, Holder *holder);

/* Returns whether the login is valid, and its user has all of these AccessRights. */
bool login_is_valid(const char *token, unsigned rights);

/* Answers `status`, or 503 while the node may lack the user: its browser then keeps the login. */
void login_refuse(Exchange *exchange, const char *status, const char *why);

/* Answer POST /login, /logout and /password. For a login, `holder` may be NULL. */
void login_begin(Exchange *exchange, const VmqHttpRequest *request, const Holder *holder,
                 int64_t lifetime_ms);
void login_end(Exchange *exchange, const Holder *holder);

/* The change ends all logins of the user, so the answer has a token that replaces the holder's. */
void login_change_password(VmqHost *host, Exchange *exchange, const VmqHttpRequest *request,
                           const Holder *holder);
