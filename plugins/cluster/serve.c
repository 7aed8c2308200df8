/* SPDX-License-Identifier: Apache-2.0 */
/* serve.c - sends a node that has lost its journal the copy that this node has */
#include "serve.h"

/* The copy is sent in frames of this size, as many as the link can send at once. */
#define FRAME_BYTES (128 * 1024)
#define LINK_BYTES  (256 * 1024)

struct Serve {
	Copies    *copies;
	GPtrArray *clients;
};

/* A node that asks. */
typedef struct {
	Serve  *serve;
	Link   *link;
	bool    waits; /* for serve_ended() */
	bool    wants_units; /* else it has only asked whether there are any */
	GBytes *units;       /* NULL: they are not packed yet */
	size_t  sent;
} Client;

static void
client_free(void *data)
{
	Client *client = data;

	link_free(client->link);
	if (client->units != NULL)
		g_bytes_unref(client->units);
	g_free(client);
}

static void
tell_state(const Client *client)
{
	g_autoptr(GByteArray) frame = g_byte_array_new();
	FrameCopy state = copies_get_state(client->serve->copies, link_get_node_id(client->link));

	frame_put_copy_state(frame, &state);
	link_send(client->link, frame);
}

static void
send_units(Client *client)
{
	size_t         size = client->units != NULL ? g_bytes_get_size(client->units) : 0;
	const uint8_t *data = size > 0 ? g_bytes_get_data(client->units, NULL) : NULL;

	while (client->sent < size && link_get_unsent(client->link) < LINK_BYTES) {
		g_autoptr(GByteArray) frame = g_byte_array_new();
		size_t n = MIN(size - client->sent, FRAME_BYTES);

		frame_put_copy(frame, &(FrameCopy){.units = {data + client->sent, n}});
		link_send(client->link, frame);
		client->sent += n;
		if (client->sent == size)
			tell_state(client);
	}
}

/* The copy of this node is packed. */
static void
on_packed(const char *node, GBytes *units, void *data)
{
	const Serve *serve = data;

	for (guint i = 0; i < serve->clients->len; i++) {
		Client *client = serve->clients->pdata[i];

		if (!client->wants_units || client->units != NULL ||
		    !g_str_equal(link_get_node_id(client->link), node))
			continue;
		client->units = g_bytes_ref(units);
		send_units(client);
	}
}

static void
on_frame(Link *link, const Frame *frame, void *data)
{
	Client *client = data;

	if (frame->type != FRAME_COPY_STATE || client->wants_units)
		return;
	client->wants_units = true;
	copies_pack(client->serve->copies, link_get_node_id(link), on_packed, client->serve);
}

static void
on_drained(Link *link, void *data)
{
	(void) link;
	send_units(data);
}

static void
on_down(Link *link, const char *why, void *data)
{
	Client *client = data;

	vmq_debug("cluster", "node %s has asked for a copy of its journal: %s",
	          link_get_node_id(link), why);
	g_ptr_array_remove(client->serve->clients, client);
}

static const LinkEvents events = {
	.on_frame = on_frame, .on_drained = on_drained, .on_down = on_down};

void
serve_link(Serve *serve, Link *link, bool waits)
{
	Client *client = g_new0(Client, 1);

	client->serve = serve;
	client->link = link;
	g_ptr_array_add(serve->clients, client);
	link_set_events(link, &events, client);
	client->waits = waits;
	if (!waits)
		tell_state(client);
}

void
serve_ended(Serve *serve, const char *node)
{
	for (guint i = serve->clients->len; i-- > 0;) {
		const Client *client = serve->clients->pdata[i];

		if (client->waits && g_str_equal(link_get_node_id(client->link), node))
			g_ptr_array_remove_index(serve->clients, i);
	}
}

Serve *
serve_new(Copies *copies)
{
	Serve *serve = g_new0(Serve, 1);

	serve->copies = copies;
	serve->clients = g_ptr_array_new_with_free_func(client_free);
	return serve;
}

void
serve_free(Serve *serve)
{
	if (serve == NULL)
		return;
	g_ptr_array_unref(serve->clients);
	g_free(serve);
}
