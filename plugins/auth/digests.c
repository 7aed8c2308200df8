/* SPDX-License-Identifier: Apache-2.0 */
/* digests.c - has the nodes compare their logins, password files and ACL files */
#include "digests.h"

#include "postgresql/pg_pool.h"

#include <internal/digest.h>
#include <internal/loopback.h>
#include <vibemq/control.h>

/* The texts of a source that are neither secrets nor paths. Its limits may suit the machine. */
#define SOURCE_KEYS \
	"*_claim issuer audience verdict_* mount_point_attribute name rename !max_connections"

static const VmqDigestKind logins = {"auth", "the logins of the plugin auth",
                                     "who may connect depends on the node", VMQ_DIGEST_EXPECTED};
static const VmqDigestKind services = {"auth_hosts", "the hosts that the plugin auth asks",
                                       "who may connect depends on the node", VMQ_DIGEST_OPTIONAL};
static const VmqDigestKind passwords = {"password_files", "their password files",
                                        "who may connect depends on the node", VMQ_DIGEST_OPTIONAL};
static const VmqDigestKind acls = {"acl_files", "their ACL files",
                                   "a client's rights depend on its node", VMQ_DIGEST_OPTIONAL};

static GPtrArray *
new_texts(void)
{
	return g_ptr_array_new_with_free_func(g_free);
}

static void
append_taken(GString *text, char *part)
{
	g_string_append_printf(text, "%s\n", part);
	g_free(part);
}

static void
append_urls(GString *text, const VmqConf *conf, const char *const *keys, GPtrArray *hosts)
{
	for (; conf != NULL && *keys != NULL; keys++)
		append_taken(text, vmq_conf_has(conf, *keys)
		                           ? vmq_digest_url(vmq_conf_get_string(conf, *keys), hosts)
		                           : g_strdup("none"));
}

/* `conf` is the section that has the sources of the policy. */
static char *
describe_logins(const Policy *policy, const VmqConf *conf, GPtrArray *hosts)
{
	static const char *const of_jwt[] = {"keys", "secret", NULL};
	static const char *const of_http[] = {"url", "rights_url", "subscribe_url", "superuser_url",
	                                      NULL};
	const VmqConf           *list = vmq_conf_get(conf, "sources");
	GString                 *text = g_string_new(NULL);

	g_string_printf(text, "%d %d", policy->allow_anonymous, policy->asks_anonymous);
	if (policy->is_either) /* only then, as a digest must not change between releases */
		g_string_append(text, " either");
	if (policy->all_topics == ALL_TOPICS_FALSE) /* the health status shows where it is unset */
		g_string_append(text, " only limited");
	for (unsigned i = 0; i < policy->sources->len; i++)
		g_string_append_printf(text, " %d", ((Source *) policy->sources->pdata[i])->kind);
	for (unsigned i = 0; list != NULL && i < vmq_conf_length(list); i++) {
		const VmqConf *source = vmq_conf_at(list, i);

		if (vmq_conf_has(source, "users"))
			continue;

		if (vmq_conf_has(source, "postgresql")) {
			source = vmq_conf_get(source, "postgresql");
			append_taken(text, vmq_digest_section(source, "*_query !max_connections"));
			append_taken(text, pg_pool_describe(source, hosts));
			continue;
		}

		bool is_jwt = vmq_conf_has(source, "jwt");

		source = vmq_conf_get(source, is_jwt ? "jwt" : "http");
		append_taken(text, vmq_digest_section(source, SOURCE_KEYS));
		append_urls(text, source, is_jwt ? of_jwt : of_http, hosts);
	}
	return g_string_free(text, FALSE);
}

static char *
describe_passwords(const Policy *policy)
{
	return policy->has_password_file
	               ? g_strdup_printf("%" G_GINT64_MODIFIER "x", policy->users_digest)
	               : NULL;
}

/*
 * `texts` describes the common policy, and then those of listeners. An element is NULL for "none".
 * The addresses of listeners are the node's own, so their policies count as a set, each with
 * whether other machines can reach its listener.
 */
static char *
join_policies(GPtrArray *texts, const VmqConf *conf)
{
	g_autoptr(GPtrArray) others = new_texts();
	const char *common = texts->pdata[0];

	for (unsigned i = 1; i < texts->len; i++) {
		const VmqConf *own = vmq_conf_at(vmq_conf_get(conf, "listeners"), i - 1);
		bool is_loopback = vmq_address_is_loopback(vmq_conf_get_string(own, "address"));

		if (g_strcmp0(texts->pdata[i], common) != 0)
			g_ptr_array_add(others,
			                g_strconcat(is_loopback ? "loopback " : "reachable ",
			                            texts->pdata[i], NULL));
	}

	g_autofree char *of_others = vmq_digest_set(others);

	return common != NULL || others->len > 0 ? g_strconcat(of_others, common, NULL) : NULL;
}

/* The digest of files is also a member of "status". */
static void
add_files_digest(const VmqDigestKind *kind, GPtrArray *texts, const VmqConf *conf)
{
	g_autofree char *text = join_policies(texts, conf);
	g_autofree char *sum =
		g_compute_checksum_for_string(G_CHECKSUM_SHA256, text != NULL ? text : "", -1);

	sum[8] = '\0';
	vmq_digest_add(kind, NULL, text);
	vmq_status_set(kind->key, text != NULL ? sum : "none");
}

void
digests_tell(const Settings *settings, const VmqConf *conf)
{
	g_autoptr(GPtrArray) of_logins = new_texts();
	g_autoptr(GPtrArray) of_passwords = new_texts();
	g_autoptr(GPtrArray) of_acls = new_texts();
	g_autoptr(GPtrArray) hosts = new_texts();

	for (unsigned i = 0; i < settings->all->len; i++) {
		const Policy  *policy = settings->all->pdata[i];
		const VmqConf *own =
			i > 0 ? vmq_conf_at(vmq_conf_get(conf, "listeners"), i - 1) : conf;

		g_ptr_array_add(
			of_logins,
			describe_logins(policy, policy_names_users(own) ? own : conf, hosts));
		g_ptr_array_add(of_passwords, describe_passwords(policy));
		g_ptr_array_add(of_acls, g_strdup(policy->acl_digest));
	}

	g_autofree char *all_logins = join_policies(of_logins, conf);

	vmq_digest_add(&logins, NULL, all_logins);
	add_files_digest(&passwords, of_passwords, conf);
	add_files_digest(&acls, of_acls, conf);
	vmq_digests_remove(&services);
	vmq_digest_add_hosts(&services, NULL, hosts);
}
