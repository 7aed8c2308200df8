/* SPDX-License-Identifier: Apache-2.0 */
/*
 * login_rights.h - the rights in an HTTP service's answer to a login
 *
 * They are EMQX's "acl" and "is_superuser", and VerneMQ's "publish_acl" and "subscribe_acl". The first rule
 * that names a topic decides. As in rights.h, a rule that denies also names each filter that overlaps it.
 *
 * They are the client_data of a client whose login the service has answered, and NULL if the answer had none.
 * Like the rights of a token they end with the connection, and stored subscriptions are checked against
 * those of the next one. Unlike those, they only narrow what the acl and the roles allow.
 *
 * Threads: any, since they do not change after reading.
 */
#pragma once

#include "common/json.h"
#include "rights/rights.h"

#include <vibemq/hooks.h>

typedef struct LoginRights LoginRights;

typedef enum {
	LOGIN_ALLOWS,
	LOGIN_DENIES,
	LOGIN_DOES_NOT_NAME, /* there are rules: ask rights_url, or deny if there is none */
	LOGIN_HAS_NO_RULES,  /* ask rights_url, or allow if there is none */
} LoginDecision;

/* It reads `kind`, `topic`, `qos`, `retain` and `is_delivery`. `rights` may be NULL. Allocates nothing. */
LoginDecision login_rights_decide(const LoginRights *rights, const VmqAccess *access,
                                  const FilterNames *names);

bool login_rights_has_rules(const LoginRights *rights); /* accepts NULL */

/* Whether a rule allows to read some topic that the filter matches. `rights` may be NULL. */
bool login_rights_allow_some(const LoginRights *rights, const char *filter,
                             const FilterNames *names);

/* After a denial: whether a rule with "eq" denies the filter itself, and not just some of its topics. */
bool login_rights_deny_exactly(const LoginRights *rights, const char *filter,
                               const FilterNames *names);

/* Whether rights_url counts as allowing everything, without a question. `rights` may be NULL. */
bool login_rights_is_superuser(const LoginRights *rights);

/* Adds the rules that a member of the answer has; *rights begins as NULL. False: one cannot be applied. */
bool login_rights_read(LoginRights **rights, const char *name, JsonNode *value);

/* Why one rule of EMQX or VerneMQ cannot be applied, as a static string; NULL: it can. */
const char *login_rights_find_fault(JsonNode *item, bool is_vernemq);

/*
 * Reads an "acl" of EMQX in a token. NULL if it is not valid, or if Rights cannot say the same: they know
 * neither QoS, RETAIN nor "eq", and their denials come before all grants, unless they deny all the rest.
 */
Rights *login_rights_read_for_token(JsonNode *acl);

/* Takes `rights`, which may be NULL. */
LoginRights *login_rights_make_superuser(LoginRights *rights);

/* How long a superuser stays one, if the service can be asked about that without a password. */
typedef struct {
	const void *
		service; /* that has last answered; only compared. NULL: the login decides for good */
	int64_t ends_ms;
	bool    is_revoked; /* by the last answer */
} SuperuserLease;

/* After the login, only the client's worker uses it. */
SuperuserLease *login_rights_get_lease(LoginRights *rights);

/* The mount point from "client_attrs"; NULL: none. `rights` may be NULL, and the setter takes them. */
LoginRights *login_rights_set_mount(LoginRights *rights, const char *mount);
const char  *login_rights_get_mount(const LoginRights *rights);

/* The same for all of "client_attrs", in JSON, with send_attributes. */
LoginRights *login_rights_set_attributes(LoginRights *rights, const char *attributes);
const char  *login_rights_get_attributes(const LoginRights *rights);

void login_rights_free(void *data); /* a GDestroyNotify; accepts NULL */
