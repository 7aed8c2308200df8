/* SPDX-License-Identifier: Apache-2.0 */
/* links.c - links that count as encrypted, and have no socket */
#include "cost/links.h"

#include "link/protection.h"

static void
greet(Link *link, const char *node_id, const char *caps)
{
	g_auto(GStrv) words = g_strsplit(caps, " ", -1);

	g_free(link->node_id);
	link->node_id = g_strdup(node_id);
	for (char **word = words; *word != NULL; word++) {
		size_t size = strcspn(*word, "=");

		g_hash_table_insert(link->caps, g_strndup(*word, size),
		                    g_strdup(*word + size + ((*word)[size] == '=')));
	}
}

Link *
links_new(const char *node_id, const char *caps)
{
	Link *link = g_new0(Link, 1);

	link->caps = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, g_free);
	link->sent = g_byte_array_new();
	greet(link, node_id, caps);
	return link;
}

void
links_answer(Link *link, const char *node_id, const char *caps)
{
	greet(link, node_id, caps);
	link->events->on_up(link, link->data);
}

bool
links_take_frame(VmqBytes *rest, Frame *frame)
{
	const char *why;
	VmqBytes    body;
	size_t      used;

	if (rest->size == 0)
		return false;
	if (frame_cut(*rest, rest->size, &body, &used) != FRAME_WHOLE)
		g_assert_not_reached();
	*rest = (VmqBytes){rest->data + used, rest->size - used};
	if (!frame_decode(body, frame, &why))
		g_error("%s", why);
	return true;
}

bool
links_next_frame(VmqBytes *rest, FrameType type, Frame *frame)
{
	while (links_take_frame(rest, frame))
		if (frame->type == type)
			return true;
	return false;
}

/* ---- link.h and protection.h ---- */

Link *
link_dial(G_GNUC_UNUSED const char *address, G_GNUC_UNUSED VmqTls *tls,
          G_GNUC_UNUSED const LinkConfig *config, const LinkEvents *events, void *data,
          G_GNUC_UNUSED GError **error)
{
	Link *link = links_new(NULL, "");

	link_set_events(link, events, data);
	return link;
}

void
link_free(Link *link)
{
	if (link == NULL)
		return;
	g_free(link->node_id);
	g_free(link->told);
	g_hash_table_unref(link->caps);
	g_byte_array_unref(link->sent);
	g_free(link);
}

void
link_set_events(Link *link, const LinkEvents *events, void *data)
{
	link->events = events;
	link->data = data;
}

void
link_send(Link *link, const GByteArray *frames)
{
	g_byte_array_append(link->sent, frames->data, frames->len);
}

void
link_send_message(Link *link, const GByteArray *frame)
{
	link_send(link, frame);
}

uint64_t
link_get_progress(Link *link)
{
	return link->sent->len;
}

size_t
link_get_other_unsent(G_GNUC_UNUSED const Link *link)
{
	return 0;
}

uint64_t
link_get_sent(const Link *link)
{
	return link->sent->len;
}

void
link_set_told(Link *link, const char *told)
{
	g_autofree char *old = link->told;

	link->told = g_strdup(told);
}

const char *
link_get_told(const Link *link)
{
	return link->told;
}

const char *
link_get_node_id(const Link *link)
{
	return link->node_id;
}

bool
link_can(const Link *link, const char *cap)
{
	return g_hash_table_contains(link->caps, cap);
}

char *
link_get_value(const Link *link, const char *name)
{
	return g_strdup(g_hash_table_lookup(link->caps, name));
}

uint64_t
link_get_number(const Link *link, const char *name)
{
	const char *value = g_hash_table_lookup(link->caps, name);

	return value != NULL ? g_ascii_strtoull(value, NULL, 16) : 0;
}

const char *
link_get_key_name(G_GNUC_UNUSED const Link *link)
{
	return "key";
}

const char *
link_get_address(G_GNUC_UNUSED const Link *link)
{
	return "192.0.2.1:7947";
}

size_t
link_get_max_frame(G_GNUC_UNUSED const Link *link)
{
	return 1 << 24;
}

uint64_t
link_get_process(G_GNUC_UNUSED const Link *link)
{
	return 1;
}

size_t
link_get_unsent(G_GNUC_UNUSED const Link *link)
{
	return 0;
}

bool
link_is_authentic(G_GNUC_UNUSED const Link *link)
{
	return true;
}

bool
link_is_vibemqd(G_GNUC_UNUSED const Link *link)
{
	return true;
}

bool
link_has_answered(G_GNUC_UNUSED const Link *link)
{
	return true;
}

bool
link_was_refused(G_GNUC_UNUSED const Link *link)
{
	return false;
}

void
link_set_config(G_GNUC_UNUSED Link *link, G_GNUC_UNUSED const LinkConfig *config)
{
}

void
link_set_number(G_GNUC_UNUSED Link *link, G_GNUC_UNUSED const char *name,
                G_GNUC_UNUSED uint64_t number)
{
}

void
link_set_reading(G_GNUC_UNUSED Link *link, G_GNUC_UNUSED bool reading)
{
}

void
link_release(G_GNUC_UNUSED Link *link)
{
}

VmqTls *
protection_new_tls(G_GNUC_UNUSED const Protection *protection, G_GNUC_UNUSED const char *node_id)
{
	return NULL;
}

void
link_start_heartbeats(G_GNUC_UNUSED Link *link)
{
}

/* ---- what no operation leads to ---- */

bool
link_caps_have(G_GNUC_UNUSED VmqBytes caps, G_GNUC_UNUSED const char *cap)
{
	g_assert_not_reached();
}

void
link_hold(G_GNUC_UNUSED Link *link)
{
	g_assert_not_reached();
}

void
link_probe(G_GNUC_UNUSED Link *link)
{
	g_assert_not_reached();
}

void
link_say_goodbye(G_GNUC_UNUSED Link *link)
{
	g_assert_not_reached();
}

bool
protection_allows(G_GNUC_UNUSED const Protection *protection, G_GNUC_UNUSED const Link *link,
                  G_GNUC_UNUSED bool is_dialled)
{
	g_assert_not_reached();
}

void
link_send_lazily(Link *link, const GByteArray *frames)
{
	link_send(link, frames);
}
