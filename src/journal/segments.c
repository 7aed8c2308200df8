/* SPDX-License-Identifier: Apache-2.0 */
/* segments.c - the segments that the sessions of an image name */
#include "journal/image_priv.h"

#include <vibemq/hash.h>

void
image_on_segment(ImageSession *session, const Record *record, VmqBytes encoded)
{
	g_autoptr(GBytes) name = g_bytes_new(record->key.data, record->key.size);

	if (session->segment_links == NULL)
		session->segment_links = g_hash_table_new_full(
			vmq_bytes_hash, g_bytes_equal, (GDestroyNotify) g_bytes_unref, NULL);

	GList *link = g_hash_table_lookup(session->segment_links, name);

	if (link == NULL) {
		g_queue_push_tail(&session->segments, NULL);
		link = session->segments.tail;
		g_hash_table_insert(session->segment_links, g_bytes_ref(name), link);
	}
	g_free(link->data);
	if (record->count > 0) {
		link->data = image_store(encoded);
		return;
	}
	g_hash_table_remove(session->segment_links, name);
	g_queue_delete_link(&session->segments, link);
}

void
image_forget_segments(ImageSession *session)
{
	g_queue_clear_full(&session->segments, g_free);
	g_clear_pointer(&session->segment_links, g_hash_table_unref);
}
