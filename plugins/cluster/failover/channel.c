/* SPDX-License-Identifier: Apache-2.0 */
/* channel.c - what a node and one of its stand-ins tell each other */
#include "failover/channel.h"

#include "relay/directory.h"

#include <internal/stream.h>
#include <vibemq/stream.h>

#define ENTRY_TYPE "(ttssssbbbb)"

#define BUFFER_BYTES ((size_t) 512 * 1024)

/* This precedes each message. It is in native byte order, as both ends are on one machine. */
typedef struct {
	uint64_t type, number, size;
} Head;

/* This is reference-counted, as a callback may call channel_free(). */
struct Channel {
	VmqStream           *stream; /* NULL after channel_free() */
	const ChannelEvents *events;
	void                *data;
	GQueue               unsent; /* GBytes; kept out of `stream`, whose buffer never shrinks */
};

static size_t
on_bytes(void *data, VmqBytes bytes)
{
	Channel *channel = g_rc_box_acquire(data);
	size_t   used = 0;
	Head     head;

	while (channel->stream != NULL && bytes.size - used >= sizeof(head)) {
		memcpy(&head, bytes.data + used, sizeof(head));
		if (bytes.size - used - sizeof(head) < head.size)
			break;
		used += sizeof(head);
		channel->events->on_message(channel->data, (ChannelType) head.type, head.number,
		                            (VmqBytes){bytes.data + used, (size_t) head.size});
		used += (size_t) head.size;
	}
	g_rc_box_release(channel);
	return used;
}

static void
on_closed(void *data, const char *why)
{
	const Channel *channel = data;

	(void) why;
	channel->events->on_closed(channel->data);
}

static void
send_more(void *data)
{
	Channel *channel = data;

	while (channel->unsent.length > 0 &&
	       vmq_stream_get_unsent(channel->stream) < BUFFER_BYTES) {
		g_autoptr(GBytes) next = g_queue_pop_head(&channel->unsent);

		vmq_stream_write(channel->stream,
		                 (VmqBytes){g_bytes_get_data(next, NULL), g_bytes_get_size(next)});
	}
}

static const VmqStreamEvents stream_events = {
	.on_bytes = on_bytes, .on_drained = send_more, .on_closed = on_closed};

Channel *
channel_new(int fd, const ChannelEvents *events, void *data)
{
	Channel *channel = g_rc_box_new(Channel);

	*channel = (Channel){vmq_stream_adopt(fd, &stream_events, channel), events, data,
	                     G_QUEUE_INIT};
	vmq_stream_set_bulk(channel->stream);
	return channel;
}

void
channel_free(Channel *channel)
{
	if (channel == NULL)
		return;
	g_clear_pointer(&channel->stream, vmq_stream_free);
	g_queue_clear_full(&channel->unsent, (GDestroyNotify) g_bytes_unref);
	g_rc_box_release(channel);
}

void
channel_send(Channel *channel, ChannelType type, uint64_t number, VmqBytes bytes)
{
	Head head = {type, number, bytes.size};

	g_queue_push_tail(&channel->unsent, g_bytes_new(&head, sizeof(head)));
	if (bytes.size > 0)
		g_queue_push_tail(&channel->unsent, g_bytes_new(bytes.data, bytes.size));
	send_more(channel);
}

GBytes *
channel_pack_directory(const GArray *entries)
{
	GVariantBuilder builder;

	g_variant_builder_init(&builder, G_VARIANT_TYPE("a" ENTRY_TYPE));
	for (guint i = 0; i < entries->len; i++) {
		const DirectoryEntry *entry = &g_array_index(entries, DirectoryEntry, i);

		g_variant_builder_add(&builder, ENTRY_TYPE, entry->journal, entry->disk, entry->key,
		                      entry->name, entry->host, entry->address, entry->is_draining,
		                      entry->has_disk, entry->is_full, entry->is_stranded);
	}

	g_autoptr(GVariant) packed = g_variant_ref_sink(g_variant_builder_end(&builder));

	return g_variant_get_data_as_bytes(packed);
}

GArray *
channel_unpack_directory(VmqBytes packed)
{
	g_autoptr(GBytes) bytes = g_bytes_new(packed.data, packed.size);
	g_autoptr(GVariant) all = g_variant_ref_sink(
		g_variant_new_from_bytes(G_VARIANT_TYPE("a" ENTRY_TYPE), bytes, FALSE));
	GArray *entries = g_array_new(FALSE, TRUE, sizeof(DirectoryEntry));

	g_array_set_size(entries, (guint) g_variant_n_children(all));
	for (guint i = 0; i < entries->len; i++) {
		DirectoryEntry *entry = &g_array_index(entries, DirectoryEntry, i);
		const char     *texts[4];
		gboolean        flags[4];

		g_variant_get_child(all, i, "(tt&s&s&s&sbbbb)", &entry->journal, &entry->disk,
		                    &texts[0], &texts[1], &texts[2], &texts[3], &flags[0],
		                    &flags[1], &flags[2], &flags[3]);
		entry->key = g_intern_string(texts[0]);
		entry->name = g_intern_string(texts[1]);
		entry->host = g_intern_string(texts[2]);
		entry->address = g_intern_string(texts[3]);
		entry->is_draining = flags[0];
		entry->has_disk = flags[1];
		entry->is_full = flags[2];
		entry->is_stranded = flags[3];
	}
	return entries;
}
