/* SPDX-License-Identifier: Apache-2.0 */
/*
 * policy.h - which clients may connect, and what they may do
 *
 * Threads: any worker reads it, since nothing changes after loading. Worker 0 frees it.
 */
#pragma once

#include "rights/acl_file.h"
#include "common/checks.h"
#include "password/passwd.h"
#include "common/source.h"

#include <vibemq/conf.h>

typedef enum { ALL_TOPICS_UNSET, ALL_TOPICS_FALSE, ALL_TOPICS_TRUE } AllTopics;

typedef struct {
	GPtrArray    *sources;   /* of Source, in the order in which they are asked */
	const Passwd *scram;     /* the first password file among them; NULL: there is none */
	Source       *service;   /* the last of them, if that is of service.h; else NULL */
	bool          has_rights_url;
	bool          is_either; /* combine_rights; never without has_rights_url */
	unsigned      n_users;   /* in password files */
	bool          has_users; /* false: no source can know any user */
	unsigned
		rights_at; /* 1 + the index of the first source whose tokens have rights; 0: none */
	unsigned accounts_at; /* the same for the users of accounts.h */
	const Acl    *acl;
	const char   *acl_digest; /* NULL without has_acl */
	bool          has_acl; /* false: a client may do everything, unless a token limits it */
	bool          allow_anonymous;
	bool          asks_anonymous; /* the service decides on clients without a user name */
	bool          allows_unknown; /* allow_unknown_users */
	bool          has_password_file;
	bool          has_plain_tokens; /* a source of tokens lacks acl_claim */
	AllTopics     all_topics;       /* see unlimited.h */
	uint64_t      users_digest; /* of the users and hashes in its password files */

	bool takes_name_tokens, takes_password_tokens; /* one of its sources does */

	Decoys decoys; /* of its password files */

	GPtrArray *files;     /* of VmqParsedFile, which own its users and its ACL */
	Acl       *empty_acl; /* `acl` without has_acl; else NULL */
} Policy;

/* The options of a section from which a policy is read. */
#define POLICY_OPTIONS                                                                           \
	{.key = "users",                                                                         \
	 .type = VMQ_OPTION_STRING,                                                              \
	 .restricts = true,                                                                      \
	 .help = "password file, lines of user:hash; see vibemq-passwd(1)",                      \
	 .reload = true},                                                                        \
		{.key = "sources",                                                               \
	         .type = VMQ_OPTION_SECTIONS,                                                    \
	         .section = policy_source_options,                                               \
	         .help = "where users come from, if not only from one password file",            \
	         .reload = true},                                                                \
		{.key = "cluster_users",                                                         \
	         .type = VMQ_OPTION_BOOL,                                                        \
	         .restricts = true,                                                              \
	         .fallback = "true",                                                             \
	         .help = "accept the users of \"vibemqctl user add NAME\"",                      \
	         .reload = true},                                                                \
		{.key = "acl",                                                                   \
	         .type = VMQ_OPTION_STRING,                                                      \
	         .restricts = true,                                                              \
	         .help = "file of roles, or an acl_file of mosquitto; without it, every client " \
	                 "may "                                                                  \
	                 "do everything",                                                        \
	         .reload = true},                                                                \
		{.key = "all_topics",                                                            \
	         .type = VMQ_OPTION_BOOL,                                                        \
	         .help = "beside roles, whether clients that nothing limits get every topic",    \
	         .reload = true},                                                                \
		{.key = "combine_rights",                                                        \
	         .type = VMQ_OPTION_ENUM,                                                        \
	         .fallback = "both",                                                             \
	         .choices = policy_combinations,                                                 \
	         .help = "whether a topic needs a grant of both the acl and the service",        \
	         .reload = true},                                                                \
	{                                                                                        \
		.key = "allow_anonymous", .type = VMQ_OPTION_BOOL, .fallback = "false",          \
		.help = "accept clients without a user name", .reload = true                     \
	}

extern const VmqOption   policy_source_options[];
extern const char *const policy_combinations[];

/*
 * Reads a section and the files that it names; NULL with `error` if one of them is wrong. What `conf` leaves out is
 * read from `common`, which may be the same. `limits` are for the queue of an HTTP service.
 */
Policy *policy_load(const VmqConf *conf, const VmqConf *common, Checks *passwords,
                    const CheckLimits *limits, GError **error);
void    policy_free(Policy *policy); /* accepts NULL */

/* Calls vmq_parsed_files_add() for the files that the section itself names. */
void policy_list_files(const VmqConf *conf);

/* Whether the section says where users come from. */
bool policy_names_users(const VmqConf *conf);

bool policy_says_either(const VmqConf *conf); /* in combine_rights */

/* Whether a password file among the first sources has the user. */
bool policy_has_user(const Policy *policy, unsigned n_sources, const char *username);

/*
 * Whether a source of this kind, or of any if it is 0, might let the user in. Tokens and a service might
 * know every name. `username` may be NULL.
 */
bool policy_may_know(const Policy *policy, const char *username, CheckedBy kind);

/* Whether the user may come with a token that has rights. */
bool policy_may_have_token_rights(const Policy *policy, const char *username);

/*
 * Logs a warning for each setting that is allowed, but probably a mistake. `where` is " at ADDRESS" for a policy of
 * one listener, or "".
 */
void policy_warn(const Policy *policy, const VmqConf *conf, const char *where);

G_DEFINE_AUTOPTR_CLEANUP_FUNC(Policy, policy_free)

/* Whether an ACL file or a service decides on the topics of every client. */
static inline bool
policy_limits_all(const Policy *policy)
{
	return policy->has_acl || policy->has_rights_url;
}
