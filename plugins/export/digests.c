/* SPDX-License-Identifier: Apache-2.0 */
/* digests.c - has the nodes compare their exports */
#include "digests.h"

#include "common/driver.h"
#ifndef WITHOUT_PQ
#	include "drivers/pq.h"
#endif

#include <internal/digest.h>

/* The options that are left out here have defaults that depend on others; see add_options(). */
#define KEYS "!format !batch_size !retry_for !tls !second_signature !columns !tags time_member"

static const VmqDigestKind topics = {"export_topics", "the topics of the export ",
                                     "some messages are not exported", VMQ_DIGEST_ESSENTIAL};
static const VmqDigestKind options = {"export_options", "the options of the export ",
                                      "it works differently when another node runs it",
                                      VMQ_DIGEST_OPTIONAL};
static const VmqDigestKind servers = {"export_hosts", "the hosts of the export ",
                                      "where its messages go depends on the node",
                                      VMQ_DIGEST_OPTIONAL};
static const VmqDigestKind queries = {"export_query", "the query of the export ",
                                      "what it sends depends on the node", VMQ_DIGEST_OPTIONAL};

static char *
digest_list(char **list)
{
	g_autoptr(GPtrArray) texts = g_ptr_array_new();

	for (; *list != NULL; list++)
		g_ptr_array_add(texts, *list);
	return vmq_digest_set(texts);
}

static void
add_topics(const Settings *settings)
{
	g_autofree char *included = digest_list(settings->topics);
	g_autofree char *excluded = digest_list(settings->excluded);
	g_autofree char *text = g_strconcat(included, excluded, NULL);

	vmq_digest_add(&topics, settings->name, text);
}

/* Spaces outside quotes, comments and a final semicolon do not count. */
static void
add_query(const Settings *settings)
{
	g_autoptr(GRegex) words = g_regex_new(
		"(?:--.*|(?s:/[*].*?[*]/))(*SKIP)(*FAIL)|'[^']*'|\"[^\"]*\"|\\w+|[^\\s;]", 0, 0,
		NULL);
	g_autoptr(GMatchInfo) match = NULL;
	g_autoptr(GString) text = g_string_new(NULL);

	for (g_regex_match(words, settings->select, 0, &match); g_match_info_matches(match);
	     g_match_info_next(match, NULL)) {
		g_autofree char *word = g_match_info_fetch(match, 0);

		g_string_append_c(g_string_append(text, word), ' ');
	}
	vmq_digest_add(&queries, settings->name, text->str);
}

char *
digests_describe_target(const Settings *settings, GPtrArray *hosts)
{
	if (settings->driver->republishes)
		return g_strdup(settings->target);
#ifndef WITHOUT_PQ
	if (settings->driver == &postgresql_driver)
		return pq_describe_target(settings, hosts);
#endif
	return vmq_digest_url(settings->target, hosts);
}

/* Headers, properties and the user name may be secrets. */
static void
add_options(const Settings *settings, const VmqConf *conf)
{
	g_autoptr(GPtrArray) parts = g_ptr_array_new_with_free_func(g_free);
	g_autoptr(GPtrArray) hosts = g_ptr_array_new_with_free_func(g_free);

	g_ptr_array_add(parts, vmq_digest_section(conf, KEYS));
	g_ptr_array_add(parts, g_strdup_printf("%s %u %u %d %d %d %s %s", settings->driver->name,
	                                       settings->batch_size, settings->retry_for_ms,
	                                       settings->has_tls, settings->signs_twice,
	                                       settings->sends_bare_payload, settings->destination,
	                                       settings->dead_letter_topic));
	g_ptr_array_add(parts, digests_describe_target(settings, hosts));
	if (settings->driver == &kafka_driver) {
		g_auto(GStrv) brokers = g_strsplit(settings->target, ",", -1);

		for (char **broker = brokers; *broker != NULL; broker++)
			g_ptr_array_add(parts, g_ascii_strdown(g_strstrip(*broker), -1));
	}
	for (unsigned i = 0; i < settings->picks->len; i++) {
		const Pick *pick = &g_array_index(settings->picks, Pick, i);

		g_ptr_array_add(parts, g_strdup_printf("%s %u %s %s", pick->name, pick->level,
		                                       pick->path != NULL ? pick->path : ".",
		                                       pick->type != NULL ? pick->type : ""));
	}

	g_autofree char *text = vmq_digest_set(parts);

	vmq_digest_add(&options, settings->name, text);
	vmq_digest_add_hosts(&servers, settings->name, hosts);
}

void
digests_tell(const GPtrArray *all, const VmqConf *conf)
{
	vmq_digests_remove(&topics);
	vmq_digests_remove(&options);
	vmq_digests_remove(&servers);
	vmq_digests_remove(&queries);
	for (unsigned i = 0; i < all->len; i++) {
		const Settings *settings = all->pdata[i];

		if (settings->select != NULL)
			add_query(settings);
		else
			vmq_digest_add(&queries, settings->name, NULL);
		add_topics(all->pdata[i]);
		add_options(all->pdata[i], vmq_conf_at(vmq_conf_get(conf, "to"), i));
	}
}
