/* SPDX-License-Identifier: Apache-2.0 */
/* topics.c - which topics a bridge forwards, and what they are called on the other side */
#include "common/topics.h"

#include "base/buf.h"

#include <vibemq/broker.h>

/* clang-format off */
const VmqOption topic_options[] = {
	{.key = "out", .type = VMQ_OPTION_STRING, .reload = true,
	 .help = "a topic filter: messages that are published here go to the other broker"},
	{.key = "in", .type = VMQ_OPTION_STRING, .reload = true,
	 .help = "a topic filter: messages of the other broker are published here"},
	{.key = "both", .type = VMQ_OPTION_STRING, .reload = true,
	 .help = "a topic filter for both directions"},
	{.key = "qos", .type = VMQ_OPTION_INT, .fallback = "2", .min = 0, .max = 2, .reload = true,
	 .help = "the highest QoS with which messages are forwarded"},
	{.key = "prefix", .type = VMQ_OPTION_STRING, .fallback = "", .reload = true,
	 .help = "what these topics begin with at the other broker"},
	{.key = "local_prefix", .type = VMQ_OPTION_STRING, .fallback = "", .reload = true,
	 .help = "what these topics begin with here"},
	VMQ_OPTIONS_END,
};
/* clang-format on */

static void
topic_free(void *data)
{
	Topic *topic = data;

	for (SideName side = 0; side < N_SIDES; side++) {
		g_free(topic->prefixes[side]);
		g_free(topic->filters[side]);
	}
	g_free(topic);
}

static bool
set_side(Topic *topic, SideName side, const VmqConf *conf, const char *key, const char *filter,
         GError **error)
{
	const char *prefix = vmq_conf_get_string(conf, key);
	size_t      group_size;

	topic->prefixes[side] = g_strdup(prefix);
	topic->filters[side] = g_strconcat(prefix, filter, NULL);
	if (*prefix != '\0' && !vmq_topic_is_valid(vmq_bytes(prefix))) {
		vmq_conf_set_error(conf, error, key, "\"%s\" is not the beginning of a topic",
		                   prefix);
		return false;
	}
	if (!vmq_filter_is_valid(topic->filters[side]) ||
	    vmq_filter_strip_share(topic->filters[side], &group_size) != topic->filters[side]) {
		vmq_conf_set_error(conf, error, NULL,
		                   "\"%s\" is not a topic filter that a bridge can use",
		                   topic->filters[side]);
		return false;
	}
	return true;
}

static Topic *
read_topic(const VmqConf *conf, GError **error)
{
	static const struct {
		const char *key;
		bool        is_from[N_SIDES];
	} directions[] = {{"out", {true, false}}, {"in", {false, true}}, {"both", {true, true}}};
	Topic      *topic = g_new0(Topic, 1);
	const char *filter = NULL;
	unsigned    n = 0;

	topic->qos = (uint8_t) vmq_conf_get_int(conf, "qos");
	for (unsigned i = 0; i < G_N_ELEMENTS(directions); i++) {
		if (!vmq_conf_has(conf, directions[i].key))
			continue;
		filter = vmq_conf_get_string(conf, directions[i].key);
		memcpy(topic->is_from, directions[i].is_from, sizeof(topic->is_from));
		n++;
	}
	if (n != 1 || filter == NULL)
		vmq_conf_set_error(conf, error, NULL, "has to have one of out, in and both");
	else if (set_side(topic, SIDE_LOCAL, conf, "local_prefix", filter, error) &&
	         set_side(topic, SIDE_REMOTE, conf, "prefix", filter, error))
		return topic;
	topic_free(topic);
	return NULL;
}

GPtrArray *
topics_read(const VmqConf *conf, GError **error)
{
	const VmqConf *list = vmq_conf_get(conf, "topics");
	GPtrArray     *topics = g_ptr_array_new_with_free_func(topic_free);

	if (list != NULL && vmq_conf_length(list) > UINT16_MAX) { /* each has a packet identifier */
		vmq_conf_set_error(conf, error, "topics", "there may be at most 65535");
		g_ptr_array_unref(topics);
		return NULL;
	}
	for (unsigned i = 0; list != NULL && i < vmq_conf_length(list); i++) {
		Topic *topic = read_topic(vmq_conf_at(list, i), error);

		if (topic == NULL) {
			g_ptr_array_unref(topics);
			return NULL;
		}
		g_ptr_array_add(topics, topic);
	}
	return topics;
}

void
topics_exclude(GPtrArray *topics, const char *name)
{
	Topic *topic = g_new0(Topic, 1);

	topic->filters[SIDE_LOCAL] = g_strdup(name);
	topic->prefixes[SIDE_LOCAL] = g_strdup("");
	topic->prefixes[SIDE_REMOTE] = g_strdup("");
	g_ptr_array_add(topics, topic);
}

static bool
is_excluded(const GPtrArray *topics, SideName from, VmqBytes local_name)
{
	const Topic *last = topics->len > 0 ? topics->pdata[topics->len - 1] : NULL;

	if (last == NULL || last->is_from[SIDE_LOCAL] || last->is_from[SIDE_REMOTE] ||
	    !vmq_filter_matches(last->filters[SIDE_LOCAL], local_name))
		return false;
	for (guint i = 0; from == SIDE_LOCAL && i + 1 < topics->len; i++) {
		const Topic *topic = topics->pdata[i];

		if (!topic->is_from[SIDE_REMOTE] &&
		    g_str_equal(topic->filters[SIDE_LOCAL], last->filters[SIDE_LOCAL]))
			return false;
	}
	return true;
}

/* Replaces the prefix of `side` by the other one. The parent "a" of the prefix "a/" becomes the other parent. */
static void
swap_prefix(const Topic *topic, SideName side, VmqBytes name, GByteArray *result)
{
	const char *prefix = topic->prefixes[1 - side];
	size_t      size = strlen(prefix), skipped = strlen(topic->prefixes[side]);
	size_t      rest = name.size - MIN(skipped, name.size);

	if (name.size < skipped && size > 0)
		size--;
	g_byte_array_set_size(result, (guint) (size + rest));
	if (size > 0)
		memcpy(result->data, prefix, size);
	if (rest > 0)
		memcpy(result->data + size, name.data + skipped, rest);
}

/* "a/#" also matches "a". An entry that has the topic behind its prefix is preferred. */
static const Topic *
find_entry(const GPtrArray *topics, SideName side, VmqBytes name)
{
	const Topic *of_parent = NULL;

	for (guint i = 0; i < topics->len; i++) {
		const Topic *topic = topics->pdata[i];

		if (!topic->is_from[side] || !vmq_filter_matches(topic->filters[side], name))
			continue;
		if (name.size >= strlen(topic->prefixes[side]))
			return topic;
		if (of_parent == NULL)
			of_parent = topic;
	}
	return of_parent;
}

Translation
topics_explain(const GPtrArray *topics, SideName side, VmqBytes name, GByteArray *result)
{
	const Topic *topic = find_entry(topics, side, name);

	if (side == SIDE_LOCAL && is_excluded(topics, side, name))
		return TRANSLATION_EXCLUDED;
	if (topic == NULL)
		return TRANSLATION_UNMATCHED;
	swap_prefix(topic, side, name, result);

	VmqBytes other = {result->data, result->len};

	if (!vmq_topic_is_valid(other))
		return TRANSLATION_INVALID;
	return side == SIDE_REMOTE && is_excluded(topics, side, other) ? TRANSLATION_EXCLUDED
	                                                               : TRANSLATION_FOUND;
}

bool
topics_translate(const GPtrArray *topics, SideName side, VmqBytes name, GByteArray *result)
{
	return topics_explain(topics, side, name, result) == TRANSLATION_FOUND;
}

bool
topics_match(const GPtrArray *topics, SideName side, VmqBytes name)
{
	for (guint i = 0; i < topics->len; i++) {
		const Topic *topic = topics->pdata[i];

		if (topic->is_from[side] && vmq_filter_matches(topic->filters[side], name))
			return side == SIDE_REMOTE || !is_excluded(topics, side, name);
	}
	return false;
}

uint8_t
topics_find_qos(const GPtrArray *topics, VmqBytes name)
{
	uint8_t qos = 0;

	for (guint i = 0; i < topics->len; i++) {
		const Topic *topic = topics->pdata[i];

		if (vmq_filter_matches(topic->filters[SIDE_LOCAL], name))
			qos = MAX(qos, topic->qos);
	}
	return qos;
}

/* Finds the topic of the other side that arrives at `side` as `name`, with the prefixes of `topic`. */
static bool
find_source(const GPtrArray *topics, const Topic *topic, SideName side, VmqBytes name,
            GByteArray *result)
{
	const char *prefix = topic->prefixes[side];

	if (!topic->is_from[1 - side] ||
	    memcmp(name.data, prefix, MIN(name.size, strlen(prefix))) != 0)
		return false;
	swap_prefix(topic, side, name, result);

	g_autoptr(GByteArray) back = g_byte_array_new();
	VmqBytes source = {result->data, result->len};

	return vmq_topic_is_valid(source) && topics_translate(topics, 1 - side, source, back) &&
	       bytes_equal((VmqBytes){back->data, back->len}, name);
}

bool
topics_translate_response(const GPtrArray *topics, SideName side, VmqBytes name, GByteArray *result)
{
	for (guint i = 0; i < topics->len; i++)
		if (find_source(topics, topics->pdata[i], side, name, result))
			return true;
	return false;
}

GPtrArray *
topics_find_sources(const GPtrArray *topics, const char *name)
{
	GPtrArray *sources = g_ptr_array_new_with_free_func(g_free);
	g_autoptr(GByteArray) found = g_byte_array_new();

	for (guint i = 0; i < topics->len; i++) {
		if (!find_source(topics, topics->pdata[i], SIDE_LOCAL, vmq_bytes(name), found))
			continue;

		g_autofree char *there = g_strndup((const char *) found->data, found->len);

		if (!g_ptr_array_find_with_equal_func(sources, there, g_str_equal, NULL))
			g_ptr_array_add(sources, g_steal_pointer(&there));
	}
	return sources;
}
