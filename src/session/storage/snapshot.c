/* SPDX-License-Identifier: Apache-2.0 */
/* snapshot.c - a session as it is at one moment, for a backup, and back */
#include "session/storage/snapshot.h"

#include "session/storage/load.h"

#include "core/client.h"
#include "core/core.h"
#include "core/durable.h"
#include "queue/reader.h"
#include "route/router.h"
#include "run/worker.h"

/* A part has about so many bytes, without the names of its client. */
#define PART_BYTES (32 * 1024)

typedef struct {
	Delivery delivery;
	uint16_t packet_id; /* 0: it was not sent yet */
} Held;

struct Snapshot {
	VmqAddr  addr;
	Buf      start;    /* what each part begins with: the version and the SESSION record */
	Buf      settings; /* the records that are not in a part yet, except those of messages */
	GArray  *messages; /* of Held: those in flight */
	unsigned n_put;    /* messages */
	bool     has_begun;

	QueueReader *queue;
};

bool
snapshot_is_needed(const Session *session)
{
	return session->expiry_s > 0;
}

BackupKey
snapshot_get_key(const Session *session)
{
	return backup_key(vmq_bytes(session->owner.client_id), record_string(session->owner.mount));
}

bool
snapshot_is_own(const Session *session)
{
	return session_rules(session)->is_inside;
}

bool
snapshot_is_connected(const Session *session)
{
	return session->outlet != NULL;
}

/* ---- taking one ---- */

static void
hold(Snapshot *snapshot, const Delivery *delivery, uint16_t packet_id)
{
	Held held = {delivery->msg != NULL ? delivery_copy(delivery) : *delivery, packet_id};

	g_array_append_val(snapshot->messages, held);
}

/* Writing marks what has been written, so it gets a copy of the session, without the messages. */
static void
describe(Snapshot *snapshot, const Session *session)
{
	Session bare = *session;
	Record  first;

	bare.queue = (Queue){.ops = session->queue.ops};
	bare.window = (Window){0};
	bare.will = NULL;
	bare.is_durable = true;
	journal_copy_to(&snapshot->start);
	session_write_state(&bare);
	journal_copy_to(&snapshot->settings);
	session_write_copy(&bare);
	journal_copy_to(NULL);

	/* `start` has the version and the first record. */
	VmqBytes rest = buf_bytes(&snapshot->settings);

	rest = (VmqBytes){rest.data + 1, rest.size - 1};
	record_decode(&rest, &first);
	buf_consume(&snapshot->settings, buf_size(&snapshot->settings) - rest.size);
}

Snapshot *
snapshot_new(const Session *session)
{
	Snapshot *snapshot = g_new0(Snapshot, 1);
	uint32_t  i = 0;

	g_assert(session->move == NULL && session->left == NULL && session->note == NULL);
	snapshot->addr = session->addr;
	snapshot->messages = g_array_sized_new(FALSE, FALSE, sizeof(Held), session->window.n);
	describe(snapshot, session);
	for (const InFlight *flight; (flight = window_next(&session->window, &i)) != NULL;)
		hold(snapshot, &flight->delivery, flight->packet_id);
	snapshot->queue = queue_reader_new(&session->queue, UINT64_MAX);
	return snapshot;
}

void
snapshot_free(Snapshot *snapshot)
{
	if (snapshot == NULL)
		return;
	for (unsigned i = snapshot->n_put; i < snapshot->messages->len; i++)
		delivery_clear(&g_array_index(snapshot->messages, Held, i).delivery);
	g_array_unref(snapshot->messages);
	queue_reader_free(snapshot->queue);
	buf_free(&snapshot->start);
	buf_free(&snapshot->settings);
	g_free(snapshot);
}

static void
move_setting(Snapshot *snapshot, Buf *part)
{
	VmqBytes all = buf_bytes(&snapshot->settings), rest = all;
	Record   record;

	g_assert(all.data != NULL);
	record_decode(&rest, &record);
	buf_append(part, all.data, all.size - rest.size);
	buf_consume(&snapshot->settings, all.size - rest.size);
}

static void
write_message(const Snapshot *snapshot, const Held *held)
{
	const Delivery  *delivery = &held->delivery;
	VmqGrant         grant = delivery_grant(delivery);
	Record           sent = {.type = RECORD_ACCEPTED,
	                         .session = record_addr(snapshot->addr),
	                         .packet_id = held->packet_id};
	g_autofree char *filter = NULL;

	if (delivery->msg != NULL) {
		durable_receive(snapshot->addr, delivery->msg, &grant, delivery->qos,
		                delivery->retain);
		filter = grant.group != 0 ? router_name_group(core.router, grant.group) : NULL;
		sent.type = RECORD_SENT;
		sent.message = durable_name(delivery->msg);
		sent.flags = grant.group != 0 ? RECORD_SHARED : 0;
		sent.filter = record_string(filter);
	}
	if (held->packet_id != 0)
		journal_write(&sent);
}

static ReadResult
take_message(Snapshot *snapshot, Held *held)
{
	if (snapshot->n_put < snapshot->messages->len) {
		*held = g_array_index(snapshot->messages, Held, snapshot->n_put++);
		return READ_FROM_MEMORY;
	}
	held->packet_id = 0;
	return queue_reader_next(snapshot->queue, &held->delivery);
}

/* Without the version that journal_copy_to() puts in front. */
static SnapshotStep
move_messages(Snapshot *snapshot, Buf *part, size_t most)
{
	Buf        records = {0};
	Held       held;
	ReadResult result = READ_FROM_MEMORY;

	journal_copy_to(&records);
	while (buf_size(part) + buf_size(&records) < most &&
	       (result = take_message(snapshot, &held)) < READ_WAITS) {
		if (held.packet_id != 0 || held.delivery.qos > 0)
			write_message(snapshot, &held);
		delivery_clear(&held.delivery);
	}
	journal_copy_to(NULL);
	g_assert(records.data != NULL);
	buf_consume(&records, 1);
	buf_append_bytes(part, buf_bytes(&records));
	buf_free(&records);
	if (result == READ_ENDED || result == READ_FAILED)
		return result == READ_ENDED ? SNAPSHOT_DONE : SNAPSHOT_FAILED;
	return result == READ_WAITS ? SNAPSHOT_WAITS : SNAPSHOT_MORE;
}

const char *
snapshot_get_failure(const Snapshot *snapshot)
{
	return queue_reader_get_failure(snapshot->queue);
}

SnapshotStep
snapshot_put_part(Snapshot *snapshot, Buf *out)
{
	size_t most = buf_size(&snapshot->start) + PART_BYTES;
	Buf    part = {0};

	g_assert(snapshot->start.data != NULL);
	buf_append_bytes(&part, buf_bytes(&snapshot->start));
	while (buf_size(&snapshot->settings) > 0 && buf_size(&part) < most)
		move_setting(snapshot, &part);

	SnapshotStep next = move_messages(snapshot, &part, most);

	if (!snapshot->has_begun || buf_size(&part) > buf_size(&snapshot->start))
		backup_put(out, snapshot->has_begun ? BACKUP_MORE : BACKUP_SESSION,
		           buf_bytes(&part));
	buf_free(&part);
	snapshot->has_begun = true;
	return next;
}

/* ---- loading one ---- */

static const char *
load_part(const ImageSession *stored, bool is_first)
{
	Record           settings = image_read(stored->settings);
	g_autofree char *username = record_dup(settings.username);
	SessionOwner     owner = {.client_id = stored->client_id,
	                          .mount = g_intern_string(stored->mount),
	                          .username = username};
	Session         *session = session_find(&owner);

	if (session == NULL && !is_first)
		return "its client has taken it away or ended it during the restore";
	if (session != NULL && !session_has_user(session, username))
		return "its client identifier is in use by another user name";
	if (session != NULL && session->expiry_s == 0)
		return "its client is connected, and has asked for no session";
	if (session == NULL)
		session = load_session(&settings, stored->will, FROM_BACKUP);
	else if (is_first &&
	         session->kind != SESSION_GROUP_QUEUE) /* each node had a queue for the group */
		merge_begin(session, stored);
	load_subscriptions(session, stored, FROM_BACKUP);
	load_messages(session, stored, FROM_BACKUP);
	if (session->kind == SESSION_GROUP_QUEUE) {
		session->expiry_s = MAX(session->expiry_s, (uint32_t) settings.interval_s);
		group_queue_load_former(session, &settings);
		session_write_state(session);
	}
	group_queue_update(session);
	member_give_back(session);
	session_pump(session);
	return NULL;
}

const char *
snapshot_load(const BackupEntry *part)
{
	const ImageSession *stored;
	Image              *image = stored_read(part->content, FROM_BACKUP, &stored);

	if (image == NULL)
		return "its records are malformed";

	const char *why = load_part(stored, part->kind == BACKUP_SESSION);

	stored_free(image);
	return why;
}

bool
snapshot_load_is_behind(const BackupEntry *part)
{
	Record           first = backup_first_record(part);
	g_autofree char *client_id = record_dup(first.client_id), *mount = record_dup(first.mount);
	SessionOwner     owner = {.client_id = client_id, .mount = g_intern_string(mount)};
	const Session   *session =
                session_worker_for(client_id) == vmq_worker_here() ? session_find(&owner) : NULL;

	return session != NULL && queue_is_sealing(&session->queue);
}
