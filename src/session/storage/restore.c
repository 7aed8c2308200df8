/* SPDX-License-Identifier: Apache-2.0 */
/* restore.c - brings back the sessions that the journal has */
#include "session/storage/restore.h"

#include "session/storage/load.h"

#include "core/storage/durable.h"
#include "journal/steady.h"
#include "run/worker.h"
#include "session/outcomes/report.h"
#include "session/storage/sink_queue.h"

/* ---- sessions ---- */

static SessionOwner
owner_of(const ImageSession *stored)
{
	return (SessionOwner){.client_id = stored->client_id,
	                      .mount = g_intern_string(stored->mount)};
}

static void
restore_session(const Image *image, const ImageSession *stored)
{
	Record   settings = image_read(stored->settings);
	Session *session = load_session(&settings, NULL, FROM_JOURNAL);

	if (stored->note != NULL) {
		VmqBytes note = image_read(stored->note).payload;

		session->note = g_bytes_new(note.data, note.size);
	}
	/*
	 * In a cluster, the client may have connected elsewhere since it left, or since the crash, and
	 * say there that it is online. So its will is as old as that.
	 */
	if (stored->will != NULL)
		stored_set_will(session, stored->will,
		                settings.time_ms == 0
		                        ? image->newest + 1
		                        : steady_stamp_at((int64_t) settings.time_ms));
	load_subscriptions(session, stored, FROM_JOURNAL);
}

/* ---- messages ---- */

static void
restore_messages(const Image *image, const ImageSession *stored)
{
	(void) image;

	SessionOwner owner = owner_of(stored);
	Session     *session =
                stored->move != NULL ? session_find_left(stored->move) : session_find(&owner);

	load_messages(session, stored, FROM_JOURNAL);
}

/* Messages for members of shared groups that had just gone when the broker crashed. */
static void
choose_members(const ImageSession *ownerless)
{
	for (const GList *link = ownerless->waiting.head; link != NULL; link = link->next) {
		Delivery delivery = stored_make_delivery(link->data);

		durable_drop((VmqAddr){0}, delivery.msg, delivery.group);
		member_return_stored(link->data, &delivery);
		delivery_clear(&delivery);
	}
}

/* ---- timers ---- */

static void
restore_timers(Session *session)
{
	outcome_report_load(session, VMQ_SESSION_RESTART);
	events_end_restored(session);
	queue_seal_if_due(&session->queue);
	if (session->expiry_s == 0)
		session_end_because(session, VMQ_SESSION_DISCONNECTED);
	else
		session_await_client(session, steady_now_ms() - (int64_t) session->left_ms);
}

/* ---- all sessions ---- */

static void
restore_each(const Image *image, void (*restore)(const Image *image, const ImageSession *stored))
{
	GHashTableIter iter;
	gpointer       key;

	g_hash_table_iter_init(&iter, image->sessions);
	while (g_hash_table_iter_next(&iter, &key, NULL)) {
		const ImageSession *stored = key;

		if (!stored->is_sink && session_worker_for(stored->client_id) == vmq_worker_here())
			restore(image, stored);
	}
}

void
sessions_restore(const Image *image)
{
	group_queues_set_restoring(true);
	restore_each(image, restore_session);
}

void
sessions_restore_messages(const Image *image)
{
	restore_each(image, restore_messages);
	if (vmq_worker_here() != 0)
		return;
	choose_members(&image->ownerless);
	sink_queues_restore(image);
}

void
sessions_restore_timers(void)
{
	group_queues_set_restoring(false);
	sessions_foreach(restore_timers);
}
