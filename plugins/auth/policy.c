/* SPDX-License-Identifier: Apache-2.0 */
#include "policy.h"

#include "common/file.h"
#include "password/users.h"
#include "postgresql/postgresql.h"
#include "rights/acl_digest.h"
#include "service/http.h"
#include "service/http_options.h"
#include "service/http_rights.h"
#include "token/tokens.h"

#include <internal/parsed_files.h>
#include <vibemq/log.h>

const VmqOption policy_source_options[] = {
	{.key = "users", .type = VMQ_OPTION_STRING, .help = "password file"},
	{.key = "jwt",
         .type = VMQ_OPTION_SECTION,
         .section = tokens_options,
         .help = "signed tokens, which clients send as passwords or user names"},
	{.key = "http",
         .type = VMQ_OPTION_SECTION,
         .section = http_options,
         .help = "an HTTP service that is asked about each client"},
	{.key = "postgresql",
         .type = VMQ_OPTION_SECTION,
         .section = postgresql_options,
         .help = "a database with users and rights"},
	VMQ_OPTIONS_END,
};

const char *const policy_combinations[] = {"both", "either", NULL};

/* These also hold all that takes a pass over the users, so that no worker has to compute it. */
typedef struct {
	Passwd  *passwd;
	uint64_t digest;
	Decoys   decoys;
} PasswordFile;

typedef struct {
	Acl  *acl;
	char *digest;
} AclFile;

static void *
parse_password_file(VmqText *text, G_GNUC_UNUSED const char *path, GError **error)
{
	Passwd *passwd = passwd_read(text, error);

	if (passwd == NULL)
		return NULL;

	PasswordFile *file = g_new0(PasswordFile, 1);

	file->passwd = passwd;
	file->digest = passwd_digest_users(passwd);
	passwd_add_decoys(passwd, &file->decoys);
	return file;
}

static void
free_password_file(void *data)
{
	PasswordFile *file = data;

	passwd_free(file->passwd);
	decoys_clear(&file->decoys);
	g_free(file);
}

static void *
parse_acl_file(VmqText *text, const char *path, GError **error)
{
	Acl *acl = acl_parse(text, path, error);

	return acl != NULL ? g_memdup2(&(AclFile){acl, acl_digest(acl)}, sizeof(AclFile)) : NULL;
}

static void
free_acl_file(void *data)
{
	AclFile *file = data;

	acl_free(file->acl);
	g_free(file->digest);
	g_free(file);
}

static const VmqFileFormat password_format = {parse_password_file, free_password_file};
static const VmqFileFormat acl_format = {parse_acl_file, free_acl_file};

/* Returns the parsed file, which lives as long as the policy; or NULL with `error`. */
static const void *
use_file(Policy *policy, const VmqFileFormat *format, const char *path, GError **error)
{
	VmqParsedFile *file = vmq_parsed_file_get(format, path, error);

	if (file == NULL)
		return NULL;
	g_ptr_array_add(policy->files, file);
	return vmq_parsed_file_get_value(file);
}

/* Leaves out what policy_load() refuses to open, such as a pipe. */
static void
list_file(const VmqConf *conf, const char *key, const VmqFileFormat *format)
{
	g_autoptr(GError) error = NULL;

	if (vmq_conf_has(conf, key) && file_check(conf, key, "", &error))
		vmq_parsed_files_add(format, vmq_conf_get_string(conf, key));
}

void
policy_list_files(const VmqConf *conf)
{
	const VmqConf *sources = vmq_conf_get(conf, "sources");

	list_file(conf, "users", &password_format);
	for (unsigned i = 0; sources != NULL && i < vmq_conf_length(sources); i++)
		list_file(vmq_conf_at(sources, i), "users", &password_format);
	list_file(conf, "acl", &acl_format);
}

static void
append(Policy *policy, Source *source, CheckedBy kind)
{
	source->kind = kind;
	policy->takes_name_tokens |= source->takes_name_tokens;
	policy->takes_password_tokens |= kind == CHECKED_BY_TOKEN && !source->takes_name_tokens;
	g_ptr_array_add(policy->sources, source);
}

/* Adds the users of the password file at the key `users`. */
static bool
add_users(Policy *policy, const VmqConf *conf, Checks *passwords, GError **error)
{
	if (!file_check(conf, "users", "\"vibemq-passwd -c FILE USER\" creates it", error))
		return false;

	const PasswordFile *file =
		use_file(policy, &password_format, vmq_conf_get_string(conf, "users"), error);

	if (file == NULL)
		return false;

	const Passwd *passwd = file->passwd;

	if (passwd_get_doubt(passwd) != NULL)
		vmq_warn("auth", "%s", passwd_get_doubt(passwd));
	if (policy->scram == NULL)
		policy->scram = passwd;
	policy->has_password_file = true;
	policy->users_digest = policy->users_digest * 31 + file->digest;
	policy->n_users += passwd_count(passwd);
	policy->has_users |= passwd_count(passwd) > 0;
	decoys_add_all(&policy->decoys, &file->decoys);
	append(policy, users_new(passwd, &policy->decoys, passwords), CHECKED_BY_FILE);
	return true;
}

static bool
add_source(Policy *policy, const VmqConf *conf, Checks *passwords, const CheckLimits *limits,
           GError **error)
{
	bool has_jwt = vmq_conf_has(conf, "jwt"), has_http = vmq_conf_has(conf, "http");
	const VmqConf *database = vmq_conf_get(conf, "postgresql");

	if (vmq_conf_has(conf, "users") + has_jwt + has_http + (database != NULL) != 1) {
		vmq_conf_set_error(conf, error, NULL,
		                   "a source has one key: users, jwt, http or postgresql");
		return false;
	}
	if (vmq_conf_has(conf, "users"))
		return add_users(policy, conf, passwords, error);

	Source *source = has_jwt    ? tokens_new(vmq_conf_get(conf, "jwt"), error)
	                 : has_http ? http_new(vmq_conf_get(conf, "http"), limits, error)
	                            : postgresql_new(database, passwords, limits, error);

	if (source == NULL)
		return false;
	for (unsigned i = 0; has_jwt && i < policy->sources->len; i++) {
		Source *earlier = policy->sources->pdata[i];

		if (earlier->kind == CHECKED_BY_TOKEN)
			tokens_note_later(earlier, source);
	}
	policy->has_users |= source->find_hash == NULL;
	if (has_jwt && vmq_conf_has(vmq_conf_get(conf, "jwt"), "acl_claim") &&
	    policy->rights_at == 0)
		policy->rights_at = policy->sources->len + 1;
	policy->has_plain_tokens |=
		has_jwt && !vmq_conf_has(vmq_conf_get(conf, "jwt"), "acl_claim");
	if (!has_jwt) {
		policy->service = source;
		policy->has_rights_url = http_get_rights(source) != NULL;
	}
	append(policy, source,
	       has_jwt    ? CHECKED_BY_TOKEN
	       : has_http ? CHECKED_BY_SERVICE
	                  : CHECKED_BY_DATABASE);
	return true;
}

/* The cluster's users come directly after the last password file, or first if there is none. */
static void
add_accounts(Policy *policy, Checks *passwords)
{
	Source  *source = users_new(NULL, &policy->decoys, passwords);
	unsigned at = policy->sources->len;

	while (at > 0 && ((const Source *) policy->sources->pdata[at - 1])->kind != CHECKED_BY_FILE)
		at--;
	source->kind = CHECKED_BY_ACCOUNT;
	g_ptr_array_insert(policy->sources, (gint) at, source);
	policy->accounts_at = at + 1;
	policy->rights_at += policy->rights_at > at;
}

/* A token that a source has refused stays refused. */
static VmqVerdict
admit_unknown(G_GNUC_UNUSED Source *source, VmqConnect *connect, G_GNUC_UNUSED VmqTicket ticket)
{
	return connect->why == NULL && vmq_client_get_username(connect->client) != NULL ? VMQ_ALLOW
	                                                                                : VMQ_NEXT;
}

static void
free_unknown(Source *source)
{
	g_free(source);
}

/* As the last source, it leaves each known name to its password. */
static void
add_unknown_users(Policy *policy)
{
	Source source = {.connect = admit_unknown, .free = free_unknown};

	append(policy, g_memdup2(&source, sizeof(source)), CHECKED_BY_NOBODY);
	policy->allows_unknown = true;
	policy->has_users = true;
}

/* A listener with users of its own is meant for these only, unless it says otherwise. */
static bool
wants_accounts(const VmqConf *conf, const VmqConf *common)
{
	if (conf == common || vmq_conf_has(conf, "cluster_users"))
		return vmq_conf_get_bool(conf, "cluster_users");
	return !policy_names_users(conf) && vmq_conf_get_bool(common, "cluster_users");
}

static bool
add_sources(Policy *policy, const VmqConf *conf, Checks *passwords, const CheckLimits *limits,
            GError **error)
{
	const VmqConf *list = vmq_conf_get(conf, "sources");

	if (vmq_conf_has(conf, "users") && !add_users(policy, conf, passwords, error))
		return false;
	for (unsigned i = 0; list != NULL && i < vmq_conf_length(list); i++) {
		if (i > 0 && vmq_conf_has(vmq_conf_at(list, i - 1), "http")) {
			vmq_conf_set_error(
				vmq_conf_at(list, i), error, NULL,
				"no source after http is ever asked: put http at the end");
			return false;
		}
		if (policy->service != NULL) {
			vmq_conf_set_error(vmq_conf_at(list, i), error, NULL,
			                   "postgresql must be the last source, and excludes http");
			return false;
		}
		if (!add_source(policy, vmq_conf_at(list, i), passwords, limits, error))
			return false;
	}
	return true;
}

/* `path` may be NULL. */
static bool
add_acl(Policy *policy, const char *path, GError **error)
{
	if (path == NULL) {
		policy->acl = policy->empty_acl = acl_new();
		return true;
	}

	const AclFile *file = use_file(policy, &acl_format, path, error);

	if (file == NULL)
		return false;
	policy->has_acl = true;
	policy->acl = file->acl;
	policy->acl_digest = file->digest;
	return true;
}

bool
policy_names_users(const VmqConf *conf)
{
	return vmq_conf_has(conf, "users") || vmq_conf_has(conf, "sources");
}

bool
policy_says_either(const VmqConf *conf)
{
	return g_str_equal(vmq_conf_get_string(conf, "combine_rights"), "either");
}

Policy *
policy_load(const VmqConf *conf, const VmqConf *common, Checks *passwords,
            const CheckLimits *limits, GError **error)
{
	g_autoptr(Policy) policy = g_new0(Policy, 1);
	const VmqConf *of_acl = vmq_conf_has(conf, "acl") ? conf : common;
	const char    *acl = vmq_conf_get_string(of_acl, "acl");
	const VmqConf *of_topics = vmq_conf_has(conf, "all_topics") ? conf : common;

	if (vmq_conf_has(of_topics, "all_topics"))
		policy->all_topics = vmq_conf_get_bool(of_topics, "all_topics") ? ALL_TOPICS_TRUE
		                                                                : ALL_TOPICS_FALSE;
	policy->files = g_ptr_array_new_with_free_func(vmq_parsed_file_unref);
	policy->sources = g_ptr_array_new_with_free_func(source_free);
	policy->allow_anonymous = vmq_conf_get_bool(
		vmq_conf_has(conf, "allow_anonymous") ? conf : common, "allow_anonymous");
	if (!add_sources(policy, policy_names_users(conf) ? conf : common, passwords, limits,
	                 error) ||
	    !file_check(of_acl, "acl", "vibemq-auth(7) describes it", error))
		return NULL;
	policy->asks_anonymous =
		policy->service != NULL && http_checks_passwordless(policy->service) &&
		!vmq_conf_has(conf, "allow_anonymous") && !vmq_conf_has(common, "allow_anonymous");
	/* Without a service, nobody would decide on what the acl does not name. */
	policy->is_either =
		policy->has_rights_url &&
		policy_says_either(vmq_conf_has(conf, "combine_rights") ? conf : common);
	if (wants_accounts(conf, common))
		add_accounts(policy, passwords);
	if (conf != common && vmq_conf_get_bool(conf, "allow_unknown_users"))
		add_unknown_users(policy);
	return add_acl(policy, acl, error) ? g_steal_pointer(&policy) : NULL;
}

void
policy_free(Policy *policy)
{
	if (policy == NULL)
		return;
	g_ptr_array_unref(policy->sources);
	g_ptr_array_unref(policy->files);
	acl_free(policy->empty_acl);
	decoys_clear(&policy->decoys);
	g_free(policy);
}

static const char *
find_hash(const Policy *policy, unsigned n_sources, const char *username)
{
	const char *hash = NULL;

	for (unsigned i = 0; hash == NULL && i < n_sources; i++) {
		const Source *source = policy->sources->pdata[i];

		if (source->find_hash != NULL)
			hash = source->find_hash(source, username);
	}
	return hash;
}

bool
policy_has_user(const Policy *policy, unsigned n_sources, const char *username)
{
	return find_hash(policy, n_sources, username) != NULL;
}

bool
policy_may_know(const Policy *policy, const char *username, CheckedBy kind)
{
	if (username == NULL)
		return policy->allow_anonymous ||
		       (policy->asks_anonymous && (kind == 0 || kind == CHECKED_BY_SERVICE));
	for (unsigned i = 0; i < policy->sources->len; i++) {
		const Source *source = policy->sources->pdata[i];

		if ((kind == 0 || kind == source->kind) &&
		    (source->find_hash == NULL || source->find_hash(source, username) != NULL))
			return true;
	}
	return false;
}

bool
policy_may_have_token_rights(const Policy *policy, const char *username)
{
	return policy->rights_at != 0 && username != NULL &&
	       !policy_has_user(policy, policy->rights_at - 1, username);
}

void
policy_warn(const Policy *policy, const VmqConf *conf, const char *where)
{
	const VmqConf *sources = vmq_conf_get(conf, "sources");
	const char    *who = "every client";

	if (vmq_conf_has(conf, "users"))
		file_warn_if_public(vmq_conf_get_string(conf, "users"));
	for (unsigned i = 0; sources != NULL && i < vmq_conf_length(sources); i++) {
		const VmqConf *source = vmq_conf_at(sources, i);

		if (vmq_conf_has(source, "users"))
			file_warn_if_public(vmq_conf_get_string(source, "users"));
		else if (vmq_conf_has(source, "http"))
			http_warn(vmq_conf_get(source, "http"));
		else if (vmq_conf_has(source, "postgresql"))
			postgresql_warn(vmq_conf_get(source, "postgresql"));
		else if (tokens_warn(vmq_conf_get(source, "jwt")))
			who = "every client without a token";
	}
	if (!policy->has_acl && !policy->has_rights_url && policy->all_topics != ALL_TOPICS_TRUE)
		vmq_warn("auth",
		         "no acl is set: %s%s may publish and subscribe to every topic, until a "
		         "role exists",
		         who, where);
	if (!policy->allow_anonymous && !policy->has_users && policy->accounts_at == 0)
		vmq_warn("auth",
		         "only clients that TLS identifies can connect%s, by certificate or "
		         "pre-shared key: there are no users, and allow_anonymous is off",
		         where);
}
