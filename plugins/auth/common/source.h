/* SPDX-License-Identifier: Apache-2.0 */
/*
 * source.h - a source of users: a password file, the cluster's users, signed tokens, or an HTTP service
 *
 * Sources are asked in the order of the configuration. The first one that knows the user decides.
 *
 * Threads: connect() and refuse() on the client's worker, free() on worker 0.
 */
#pragma once

#include <internal/logins.h>
#include <vibemq/hash.h>
#include <vibemq/hooks.h>

/* How a client was let in: VmqConnect.checked_by. */
typedef enum {
	CHECKED_BY_TLS = 1,
	CHECKED_BY_NOBODY, /* it has no user name, or one that nobody knows */
	CHECKED_BY_FILE,
	CHECKED_BY_TOKEN,
	CHECKED_BY_SERVICE,
	CHECKED_BY_ACCOUNT,
	CHECKED_BY_DATABASE,
} CheckedBy;

/* Whether sources of this kind are those of service.h. */
static inline bool
source_is_service(CheckedBy kind)
{
	return kind == CHECKED_BY_SERVICE || kind == CHECKED_BY_DATABASE;
}

typedef struct Source Source;
struct Source {
	/*
	 * Answers like the hook on_connect. VMQ_NEXT: the source does not know the user. A client
	 * without a user name may ask, too. If the source sets `reason` and `why` with VMQ_NEXT, the
	 * client is refused with them unless a later source decides.
	 */
	VmqVerdict (*connect)(Source *source, VmqConnect *connect, VmqTicket ticket);

	/*
	 * Refuses a client with a user name that no source knows, after the time that a wrong password
	 * takes. NULL: this source cannot do that.
	 */
	VmqVerdict (*refuse)(Source *source, VmqConnect *connect, VmqTicket ticket);

	/* Returns the user's hash, or NULL. A source that stores no hashes lacks this function. */
	const char *(*find_hash)(const Source *source, const char *username);

	/*
	 * For vmq_client_set_hash_digest(): a number that changes with the user's password; 0: there is no
	 * such user. Only a source with users of its own has this function.
	 */
	uint32_t (*find_digest)(const Source *source, const char *username);

	/* It verifies tokens that are sent as the user name. No other source sees their clients. */
	bool takes_name_tokens;

	void (*free)(Source *source);

	CheckedBy kind; /* policy.c sets it */
};

static inline VmqVerdict
source_deny(VmqConnect *connect, VmqReason reason, const char *why)
{
	connect->reason = reason;
	connect->why = why;
	return VMQ_DENY;
}

/* NULL: the client has none. Other client_data are the Rights of a token. */
static inline const struct LoginRights *
source_get_login_rights(const VmqAccess *access)
{
	if (access->client_data == NULL)
		return NULL;

	CheckedBy kind = vmq_client_get_checked_by(access->client);

	return source_is_service(kind) || kind == CHECKED_BY_TLS ? access->client_data : NULL;
}

static inline void
source_free(void *source) /* a GDestroyNotify */
{
	((Source *) source)->free(source);
}
