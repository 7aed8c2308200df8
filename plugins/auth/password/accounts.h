/* SPDX-License-Identifier: Apache-2.0 */
/*
 * accounts.h - the users and roles that operators make for the whole cluster
 *
 * They are entries of the registry (<vibemq/registry.h>), with lists that are separated by commas:
 *
 *	user/NAME	hash=HASH, roles=LIST, and limited=true once an operator has chosen its roles;
 *			console=LIST with its rights in the console;
 *			changed_s=TIME if the user has set its own password, which hardly moves the stamp;
 *			rehashed=STAMP if the version with that stamp has another hash of this password
 *	role/NAME	publish=LIST, subscribe=LIST, deny=LIST, and emqx=true if emqx_api has written it
 *
 * Threads: any worker reads them; accounts_start() and accounts_stop() are for worker 0.
 * Memory:  what is returned is valid until the end of the turn.
 */
#pragma once

#include "password/decoys.h"
#include "rights/acl.h"

#include <internal/operators.h>
#include <vibemq/registry.h>

#define ACCOUNTS_USER "user/"
#define ACCOUNTS_ROLE "role/"

#define ACCOUNTS_MAX_ROLES 32u /* of one user */

/* VmqEntry.object of a user. That of a role is Rights. */
typedef struct {
	char  *hash;
	char **roles;      /* NULL at the end */
	bool   is_limited; /* it may do only what is granted, also with no role and no acl */

	unsigned console; /* VmqConsoleRights */
	uint32_t
		digest; /* hash_digest() of the first hash of this password that this process saw */
} Account;

void accounts_start(void);
void accounts_stop(void);

/* Whether a role is stored. The function is called on worker 0 whenever that becomes true. */
bool accounts_have_roles(void);
void accounts_watch_roles(void (*on_first_role)(void));

/* NULL: there is no such user. */
const Account *accounts_find(const char *username);

/*
 * For a name that accounts_find() does not know: a limited account without roles if the user was
 * removed or is not understood. NULL: there has never been such a user.
 */
const Account *accounts_find_former(const char *username);

/* Whether this is the role with that user's EMQX rules, and no other user has had it. Worker 0. */
bool accounts_is_private_role(const char *role, const char *username);

/* Counts the users one by one, and stops at `at_most`. Worker 0. */
unsigned accounts_count(unsigned at_most);

/* For all users since the start; so it is empty only if there has never been one. */
const Decoys *accounts_get_decoys(void);

/* The items of a list, without spaces around them and without empty ones. `list` may be NULL. */
char **accounts_split(const char *list);

/* The VmqConsoleRights in a list, which may be NULL. False: it also has other words. */
bool accounts_read_console(const char *list, unsigned *rights);

/* The rights of a user's roles. A name may be that of a role here, and of one in the file. */
typedef struct {
	GPtrArray all; /* for Acl.given; no function of GLib may be called with it */
	gpointer  rights[2 * ACCOUNTS_MAX_ROLES];
	bool      has_emqx_rules; /* one of them has Rights.is_from_emqx_api */
} AccountRights;

/* False: one of the roles is missing here or not understood, so nobody knows what it denies. */
bool accounts_get_rights(const Account *account, const Acl *acl, AccountRights *rights);
