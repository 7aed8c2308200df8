/* SPDX-License-Identifier: Apache-2.0 */
/*
 * operators.h - users with console rights: the plugin auth knows them, and the plugin http logs them in
 *
 * Threads: control.
 */
#pragma once

#include <vibemq/registry.h>

/* Entries of the registry with the key that signs a user's logins. Backups leave them out. */
#define VMQ_LOGIN_KEYS "login-key/"

/*
 * The internal command that sets the `password` of a `user` who has proved the old one. It fails with
 * VMQ_ERROR_CONFLICT unless the user still has that `version`. A line "version" tells the new one.
 */
#define VMQ_OWN_PASSWORD "user-own-password"

typedef enum {
	VMQ_CONSOLE_CHANGE = 1,
	VMQ_CONSOLE_PAYLOADS = 2,
	VMQ_CONSOLE_READ = 4,
} VmqConsoleRights;

typedef struct {
	unsigned rights;  /* VmqConsoleRights; 0: there is no such user, or it may not log in now */
	VmqStamp version; /* differs after each change of the user */
} VmqOperator;

typedef struct {
	const char *user, *password, *address;

	/* Success, Server busy, or another refusal. */
	void (*on_verdict)(void *data, VmqReason reason);
	void *data;
} VmqLoginAttempt;

typedef struct {
	VmqOperator (*find)(const char *user);

	/*
	 * Copies the attempt, and gives the verdict in a later turn. The result must be passed to
	 * forget(), which also cancels the verdict.
	 */
	void *(*check)(const VmqLoginAttempt *attempt);
	void (*forget)(void *check);

	/* A text, to be freed, that is the same for all addresses that one machine can have. */
	char *(*get_network)(const char *address);
} VmqOperators;

/* NULL: no plugin has users. */
VMQ_EXPORT void                vmq_operators_set(const VmqOperators *operators);
VMQ_EXPORT const VmqOperators *vmq_operators_get(void);

/*
 * As vmq_registry_change(), but the entry gets the least stamp after its present one. So this loses
 * against a change at another node that this node has not heard of yet, even an earlier one.
 */
VMQ_EXPORT bool vmq_registry_amend(const VmqEntry *entry, const char *value, GError **error);

/* False until the node was ready once: its journal or other nodes may still bring users. */
VMQ_EXPORT bool vmq_operators_are_complete(void);

/*
 * Whether this node may have missed changes of the registry that another node is about to send. That ends by
 * itself. The plugin that connects the nodes supplies the answer; NULL removes it. Control thread.
 */
VMQ_EXPORT bool vmq_registry_is_behind(void);
VMQ_EXPORT void vmq_registry_set_behind_check(bool (*is_behind)(void *state), void *state);

/* An HTTP token that may publish. */
typedef struct {
	char  *name;   /* as in the log */
	char  *key;    /* It is stored with a delayed message, and stays the same for this token. */
	char **topics; /* filters; NULL: any topic */
} VmqToken;

/* Takes an array of VmqToken. The delayed messages of other tokens are dropped when they are due. NULL: at the end. */
VMQ_EXPORT void vmq_tokens_set(GArray *tokens);

/* Remembers a failed login for the command "refused". */
VMQ_EXPORT void vmq_operators_note_refusal(const char *user, const char *address, const char *why);

VMQ_EXPORT bool vmq_user_is_banned(const char *user);
VMQ_EXPORT bool vmq_address_is_banned(const char *address); /* as "192.0.2.1:49152" */

/* Whether it was asked with VMQ_ASK_PAYLOADS. False if another node was asked, with the member "node". */
VMQ_EXPORT bool vmq_request_may_see_payloads(const VmqRequest *request);
