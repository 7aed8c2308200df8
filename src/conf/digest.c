/* SPDX-License-Identifier: Apache-2.0 */
/* digest.c - digests that are equal for settings that mean the same */
#include <internal/digest.h>

#include "conf/node.h"
#include "conf/value.h"

#include <string.h>

/* A part of a URL's path that is this long may be a token, as in the webhooks of chat services. */
#define TOKEN_BYTES 20

static int
compare_texts(gconstpointer a, gconstpointer b)
{
	return strcmp(*(char *const *) a, *(char *const *) b);
}

char *
vmq_digest_set(const GPtrArray *texts)
{
	g_autoptr(GChecksum) sum = g_checksum_new(G_CHECKSUM_SHA256);
	g_autoptr(GPtrArray) sorted = g_ptr_array_sized_new(texts->len);

	for (unsigned i = 0; i < texts->len; i++)
		g_ptr_array_add(sorted, texts->pdata[i]);
	g_ptr_array_sort(sorted, compare_texts);
	for (unsigned i = 0; i < sorted->len; i++)
		if (i == 0 || !g_str_equal(sorted->pdata[i], sorted->pdata[i - 1]))
			g_checksum_update(sum, sorted->pdata[i],
			                  (gssize) strlen(sorted->pdata[i]) + 1);
	return g_strdup(g_checksum_get_string(sum));
}

static bool
counts(const VmqOption *option, const char *keys)
{
	g_auto(GStrv) patterns = g_strsplit(keys, " ", -1);

	for (char **pattern = patterns; *pattern != NULL; pattern++)
		if (g_pattern_match_simple(*pattern + (**pattern == '!'), option->key))
			return **pattern != '!';
	return option->type != VMQ_OPTION_STRING && option->type != VMQ_OPTION_ADDRESS &&
	       option->type != VMQ_OPTION_LIST;
}

/* NOLINTBEGIN(misc-no-recursion): YAML_MAX_DEPTH limits the recursion */

/* Returns NULL if the option has no value. An empty list or section that is written has one. */
static char *
describe_value(const VmqConf *section, const VmqOption *option, const char *keys)
{
	if (option->type < VMQ_OPTION_LIST) {
		const char *text = vmq_conf_get_string(section, option->key);

		if (text == NULL || option->type < VMQ_OPTION_BOOL ||
		    option->type > VMQ_OPTION_SIZE)
			return g_strdup(text);
		return g_strdup_printf("%" G_GINT64_FORMAT, vmq_conf_get_int(section, option->key));
	}

	const VmqConf *node = vmq_conf_get(section, option->key);

	if (node == NULL || node->is_added)
		return NULL;
	if (option->type == VMQ_OPTION_SECTION)
		return vmq_digest_section(node, keys);

	g_autoptr(GPtrArray) items = g_ptr_array_new_with_free_func(g_free);

	for (unsigned i = 0; i < node_length(node); i++)
		g_ptr_array_add(items, option->type == VMQ_OPTION_LIST
		                               ? g_strdup(vmq_conf_scalar(vmq_conf_at(node, i)))
		                               : vmq_digest_section(vmq_conf_at(node, i), keys));
	return vmq_digest_set(items);
}

/* Defaults are left out, so that a release with a new option has the same digest as before. */
static bool
is_default(const VmqConf *section, const VmqOption *option)
{
	const char *advice;
	int64_t     number;

	if (option->fallback == NULL || option->type >= VMQ_OPTION_LIST)
		return false;
	if (option->type < VMQ_OPTION_BOOL || option->type > VMQ_OPTION_SIZE)
		return g_str_equal(vmq_conf_get_string(section, option->key), option->fallback);
	return value_parse(option->type, option->fallback, &number, &advice) &&
	       number == vmq_conf_get_int(section, option->key);
}

char *
vmq_digest_section(const VmqConf *section, const char *keys)
{
	g_autoptr(GPtrArray) lines = g_ptr_array_new_with_free_func(g_free);

	for (const VmqOption *option = section->options; option->key != NULL; option++) {
		g_autofree char *value = counts(option, keys) && !is_default(section, option)
		                                 ? describe_value(section, option, keys)
		                                 : NULL;

		if (value != NULL)
			g_ptr_array_add(lines, g_strconcat(option->key, "=", value, NULL));
	}
	return vmq_digest_set(lines);
}
/* NOLINTEND(misc-no-recursion) */

char *
vmq_digest_url(const char *url, GPtrArray *hosts)
{
	/* An "@" in the parameters leaves open where a password ends, so such a URL does not match. */
	g_auto(GStrv) parts = g_regex_split_simple(
		"^(\\w+)://(?:[^?#]*@)?([^/?#@]*?)(:\\d+|)(/[^?#@]*|)(?:[?]|$)([^@]*)$", url,
		G_REGEX_RAW, 0);

	if (g_strv_length(parts) < 6)
		return g_strdup("");

	g_auto(GStrv) levels = g_strsplit(parts[4], "/", -1);
	g_auto(GStrv) parameters = g_strsplit(parts[5], "&", -1);
	g_autoptr(GPtrArray) kept = g_ptr_array_new();
	g_autoptr(GString) text = g_string_new(NULL);

	g_ptr_array_add(hosts, g_strdup(parts[2]));
	g_string_printf(text, "%s%s", parts[1], parts[3]);
	g_string_ascii_down(text);
	if (g_str_equal(text->str, "http:80") || g_str_equal(text->str, "https:443"))
		g_string_truncate(text, strlen(parts[1]));
	for (char **level = levels; *level != NULL; level++)
		if (**level != '\0' && strlen(*level) < TOKEN_BYTES)
			g_string_append_printf(text, "/%s", *level);
	for (char **at = parameters; *at != NULL; at++)
		if (g_regex_match_simple("^(db|rp|bucket|org|orgID)=", *at, G_REGEX_RAW, 0))
			g_ptr_array_add(kept, *at);

	g_autofree char *query = vmq_digest_set(kept);

	return g_strconcat(text->str, "?", query, NULL);
}
