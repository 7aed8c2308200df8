/* SPDX-License-Identifier: Apache-2.0 */
#include "password/users.h"

#include "password/accounts.h"
#include "password/hash.h"
#include "password/verified.h"
#include "common/wipe.h"

#include <vibemq/loop.h>

#include <string.h>

typedef struct {
	Source  source;
	const Passwd *passwd; /* NULL: the users are those of accounts.h */
	Checks *checks;

	const Decoys *of_files;
} Users;

typedef struct {
	Decoys decoys;
	bool   is_user; /* the user exists, and the first of the decoys is its hash */
	bool   is_right;
	bool   tries_all; /* the right password takes as long as a wrong one */

	unsigned n_rounds[DECOYS_MAX];
	unsigned verified_rounds; /* the hashes with at most so many have been verified */

	const char *why_not; /* for the log, unless it is right */
	LoginDigest login;
} PasswordCheck;

/* Verifies those of the remaining hashes that have at most `max_rounds`. Returns whether the answer is known. */
static bool
verify(PasswordCheck *mine, const char *password, unsigned max_rounds)
{
	bool has_slower = false;

	for (unsigned i = 0; i < mine->decoys.n && (!mine->is_right || mine->tries_all); i++) {
		if (mine->n_rounds[i] > max_rounds)
			has_slower = true;
		else if (mine->n_rounds[i] > mine->verified_rounds)
			mine->is_right |= hash_verify(mine->decoys.hashes[i], password) && i == 0 &&
			                  mine->is_user;
	}
	mine->verified_rounds = max_rounds;
	return !has_slower;
}

/* A slow hash takes tens of milliseconds, so a thread of the pool computes it. */
static void
on_work(void *data)
{
	const Check *check = data;

	verify(check->data, check->password, UINT_MAX);
}

static void
on_done(void *data)
{
	Check               *check = data;
	const PasswordCheck *mine = check->data;
	const char          *why = mine->is_right ? NULL : mine->why_not;

	if (why == NULL) /* also if the client has left: it will be back */
		verified_add(mine->login);
	check_finish(check, why != NULL ? VMQ_REASON_BAD_USER_NAME_OR_PASSWORD : VMQ_REASON_SUCCESS,
	             why);
}

/* Another client of the user may have been checked while this one waited. */
static bool
is_approved(Check *check)
{
	const PasswordCheck *mine = check->data;

	return mine->is_user && verified_try(mine->login);
}

static void
start(Check *check)
{
	vmq_offload(on_work, on_done, check);
}

static void
password_check_free(void *data)
{
	PasswordCheck *mine = data;

	decoys_clear(&mine->decoys);
	g_free(mine);
}

const char *
users_find_password_fault(const VmqBytes *password)
{
	if (password->data == NULL)
		return "user name without a password";
	if (password->size >= HASH_MAX_PASSWORD)
		return "password too long";
	if (memchr(password->data, '\0', password->size) != NULL) /* "a\0b" would pass for "a" */
		return "password with a NUL byte";
	return NULL;
}

/* `hash` NULL: it is refused for the reason `why_not`, after the time that a wrong password takes. */
static Check
make_check(const char *hash, const char *why_not, LoginDigest login, const Decoys *of_files)
{
	PasswordCheck *mine = g_new0(PasswordCheck, 1);
	uint64_t       work_bytes = 0;

	mine->login = login;
	mine->is_user = hash != NULL;
	mine->why_not = mine->is_user ? "wrong password" : why_not;
	if (mine->is_user)
		decoys_add(&mine->decoys, hash);
	decoys_add_all(&mine->decoys, of_files);
	decoys_add_all(&mine->decoys, accounts_get_decoys());
	for (unsigned i = 0; i < mine->decoys.n; i++) {
		HashCost cost = hash_get_cost(mine->decoys.hashes[i]);

		mine->n_rounds[i] = cost.n_rounds;
		work_bytes = MAX(work_bytes, cost.bytes);
	}
	return (Check){.is_approved = is_approved,
	               .is_known_unapproved = true,
	               .start = start,
	               .work_bytes = work_bytes,
	               .data = mine,
	               .free_data = password_check_free};
}

/*
 * Verifies the fast hashes, so that their users never wait behind slow hashes or wrong passwords.
 * VMQ_PENDING: slow ones remain. An operator who limits the number of checks gets that limit for all
 * hashes of more than one round.
 */
static VmqVerdict
check_at_once(const Users *users, PasswordCheck *mine, VmqConnect *connect)
{
	bool  is_limited = checks_limits(users->checks)->max_pending_per_address != CHECKS_NO_LIMIT;
	char *password = g_strndup((const char *) connect->password.data, connect->password.size);
	bool  is_known = verify(mine, password, is_limited ? 1 : USERS_MAX_FAST_ROUNDS);

	wipe_free(password);
	if (!is_known)
		return VMQ_PENDING;
	if (!mine->is_right)
		return source_deny(connect, VMQ_REASON_BAD_USER_NAME_OR_PASSWORD, mine->why_not);
	verified_add(mine->login);
	return VMQ_ALLOW;
}

static VmqVerdict
check_password(const Users *users, const char *hash, bool is_user, VmqConnect *connect,
               VmqTicket ticket)
{
	const char *fault = users_find_password_fault(&connect->password);

	if (fault != NULL)
		return source_deny(connect, VMQ_REASON_BAD_USER_NAME_OR_PASSWORD, fault);

	LoginDigest login =
		verified_digest(vmq_client_get_username(connect->client), hash, connect->password);

	if (is_user && verified_try(login))
		return VMQ_ALLOW;

	Check check = make_check(is_user ? hash : NULL, "no such user", login, users->of_files);
	VmqVerdict verdict = check_at_once(users, check.data, connect);

	if (verdict == VMQ_PENDING)
		return checks_add(users->checks, &check, connect, ticket);
	password_check_free(check.data);
	return verdict;
}

void *
users_check_login(Checks *checks, const VmqLoginAttempt *attempt, const char *why_not)
{
	static const Decoys of_no_files;

	VmqLoginAttempt checked = *attempt;
	VmqBytes        password = vmq_bytes(attempt->password);

	if (users_find_password_fault(&password) != NULL) {
		why_not = users_find_password_fault(&password);
		checked.password = "";
	}

	const char *hash = why_not == NULL ? accounts_find(attempt->user)->hash : NULL;
	LoginDigest login = verified_digest(attempt->user, hash != NULL ? hash : "", password);
	Check       check = make_check(hash, why_not, login, &of_no_files);

	/* A remembered password would be answered sooner, and also while wrong ones get "busy". */
	check.is_approved = NULL;
	((PasswordCheck *) check.data)->tries_all = true;
	return checks_add_login(checks, &check, &checked);
}

static const char *
find_hash(const Source *source, const char *username)
{
	const Users *users = (const Users *) source;

	if (users->passwd != NULL)
		return passwd_find(users->passwd, username);

	const Account *account = accounts_find(username);

	return account != NULL ? account->hash : NULL;
}

static uint32_t
find_digest(const Source *source, const char *username)
{
	const Users *users = (const Users *) source;

	if (users->passwd != NULL)
		return passwd_find_digest(users->passwd, username);

	const Account *account = accounts_find(username);

	return account != NULL ? account->digest : 0;
}

static VmqVerdict
on_connect(Source *source, VmqConnect *connect, VmqTicket ticket)
{
	const Users *users = (const Users *) source;
	const char  *username = vmq_client_get_username(connect->client);
	/* The digest comes first: if the user changes in between, its next review ends the client. */
	uint32_t     digest = username != NULL ? find_digest(source, username) : 0;
	const char  *hash = username != NULL ? find_hash(source, username) : NULL;

	vmq_client_set_hash_digest(connect, digest);
	return hash != NULL ? check_password(users, hash, true, connect, ticket) : VMQ_NEXT;
}

static VmqVerdict
on_refuse(Source *source, VmqConnect *connect, VmqTicket ticket)
{
	const Users *users = (const Users *) source;

	if (users->of_files->n == 0 && accounts_get_decoys()->n == 0)
		return source_deny(connect, VMQ_REASON_BAD_USER_NAME_OR_PASSWORD, "no such user");
	return check_password(users, "", false, connect, ticket);
}

static void
on_free(Source *source)
{
	g_free(source);
}

Source *
users_new(const Passwd *passwd, const Decoys *of_files, Checks *checks)
{
	Users *users = g_new0(Users, 1);

	users->source = (Source){.connect = on_connect,
	                         .refuse = on_refuse,
	                         .find_hash = find_hash,
	                         .find_digest = find_digest,
	                         .free = on_free};
	users->of_files = of_files;
	users->passwd = passwd;
	users->checks = checks;
	return &users->source;
}
