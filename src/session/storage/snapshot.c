/* SPDX-License-Identifier: Apache-2.0 */
/* snapshot.c - a session as it is at one moment, for a backup, and back */
#include "session/storage/snapshot.h"

#include "session/storage/load.h"

#include "base/clock.h"
#include "core/common/client.h"
#include "core/common/core.h"
#include "core/message/intern.h"
#include "core/storage/durable.h"
#include "queue/reader.h"
#include "route/router.h"
#include "run/worker.h"
#include "session/outcomes/report.h"

/* A part has about so many bytes, with its shared messages, and without the names of its client. */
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

	QueueReader   *queue;
	SnapshotTable *table;
	bool           shares_segments;
};

typedef struct {
	BackupDigest digest;             /* first, as the key of `written` */
	uint32_t     session, n_repeats; /* the last one that had this content, and how often */
} Written;

typedef struct {
	uint64_t     name; /* first, as the key of `hashed` */
	BackupDigest digest;
} NamedDigest;

struct SnapshotTable {
	GHashTable *written; /* a set of Written */
	GHashTable *
		hashed; /* a set of NamedDigest, so that not each queue hashes a message in memory */
	uint32_t session;                 /* counts the snapshots */
	bool     has_served, has_refused; /* a message of the last one */
	size_t   work_bytes;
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

/* ---- shared messages ---- */

SnapshotTable *
snapshot_table_new(void)
{
	SnapshotTable *table = g_new0(SnapshotTable, 1);

	table->written =
		g_hash_table_new_full(backup_digest_hash, backup_digest_equal, g_free, NULL);
	table->hashed = g_hash_table_new_full(g_int64_hash, g_int64_equal, g_free, NULL);
	return table;
}

void
snapshot_table_free(void *table)
{
	g_hash_table_unref(((SnapshotTable *) table)->written);
	g_hash_table_unref(((SnapshotTable *) table)->hashed);
	g_free(table);
}

size_t
snapshot_table_take_work(SnapshotTable *table)
{
	size_t bytes = table->work_bytes;

	table->work_bytes = 0;
	return bytes;
}

/* A full table stays as long as it is of use: the next queue is likely to begin as the last one did. */
static void
begin_session(SnapshotTable *table)
{
	if (table->has_refused && !table->has_served)
		g_hash_table_remove_all(table->written);
	table->has_served = table->has_refused = false;
	table->session++;
}

/* Of what intern_is_equal() compares, since a message from a segment has no name. */
static BackupDigest
make_digest(SnapshotTable *table, const VmqMsg *msg)
{
	g_autoptr(GChecksum) sum = g_checksum_new(G_CHECKSUM_SHA256);
	uint8_t      all[BACKUP_CHECKSUM_BYTES];
	gsize        size = sizeof(all);
	BackupDigest digest;
	Record       record;

	durable_describe(msg, &record);

	uint64_t header[] = {msg->qos, msg->retain, msg->sender, msg->stamp,
	                     (record.time_ms + 999) / 1000};

	g_checksum_update(sum, (const guchar *) header, sizeof(header));
	g_checksum_update(sum, msg->body,
	                  (gssize) (msg_topic_field(msg).size + msg_rest(msg).size));
	g_checksum_get_digest(sum, all, &size);
	memcpy(&digest, all, sizeof(digest));
	table->work_bytes += msg_bytes(msg);
	return digest;
}

static BackupDigest
find_digest(SnapshotTable *table, VmqMsg *msg, ReadResult source)
{
	if (source == READ_FROM_SEGMENT)
		return make_digest(table, msg);

	uint64_t     name = durable_name(msg);
	NamedDigest *hashed = g_hash_table_lookup(table->hashed, &name);

	if (hashed == NULL) {
		if (g_hash_table_size(table->hashed) == BACKUP_MAX_SHARED)
			g_hash_table_remove_all(table->hashed);
		hashed = g_memdup2(&(NamedDigest){name, make_digest(table, msg)},
		                   sizeof(NamedDigest));
		g_hash_table_add(table->hashed, hashed);
	}
	return hashed->digest;
}

/* The queue and the snapshot each have a reference. A restore would not share a job or a will. */
static bool
may_be_shared(const Snapshot *snapshot, const Delivery *delivery, ReadResult source)
{
	if (delivery->msg == NULL || delivery->is_shared || !intern_accepts(delivery->msg))
		return false;
	return source == READ_FROM_SEGMENT ? snapshot->shares_segments
	                                   : g_atomic_int_get(&delivery->msg->refs) > 2;
}

/* `records` is where journal_write() copies to, and is left as it was. */
static void
put_shared(const VmqMsg *msg, const BackupDigest *digest, Buf *records, Buf *out)
{
	size_t size = buf_size(records);
	Record record;

	durable_describe(msg, &record);
	journal_write(&record);
	backup_put_shared(out, digest,
	                  (VmqBytes){buf_bytes(records).data + size, buf_size(records) - size});
	records->end = records->start + size;
}

/*
 * Returns the digest to refer to, and writes its entry if that is new. NULL: the table is full. Each
 * repetition of a content within a session is a message of its own, as in core/message/intern.h.
 */
static const BackupDigest *
share(SnapshotTable *table, VmqMsg *msg, ReadResult source, Buf *records, Buf *out)
{
	Written  wanted = {find_digest(table, msg, source), table->session};
	Written *found = g_hash_table_lookup(table->written, &wanted);

	if (found != NULL && found->session == table->session) {
		found->n_repeats++;
		for (size_t i = 0; i < sizeof(found->n_repeats); i++)
			wanted.digest.bytes[i] ^= (uint8_t) (found->n_repeats >> 8 * i);
		found = g_hash_table_lookup(table->written, &wanted);
	}
	if (found == NULL && g_hash_table_size(table->written) == BACKUP_MAX_SHARED) {
		table->has_refused = true;
		return NULL;
	}
	if (found == NULL) {
		found = g_new(Written, 1);
		*found = wanted;
		g_hash_table_add(table->written, found);
		put_shared(msg, &wanted.digest, records, out);
	}
	*found = wanted;
	table->has_served = true;
	return &found->digest;
}

/* Returns the name by which other records of the part mean the message. */
static uint64_t
write_reference(const Snapshot *snapshot, const Delivery *delivery, const BackupDigest *digest)
{
	VmqGrant   grant = delivery_grant(delivery);
	Buf        ids = {0};
	StepRecord step = durable_describe_receiver(&grant, delivery->qos, delivery->retain, &ids);
	Record     record = record_from_step(&step);

	record.session = record_addr(snapshot->addr);
	record.message = clock_stamp_new();
	record.key = (VmqBytes){digest->bytes, sizeof(*digest)};
	journal_write(&record);
	buf_free(&ids);
	return record.message;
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
snapshot_new(const Session *session, SnapshotTable *table)
{
	Snapshot *snapshot = g_new0(Snapshot, 1);
	Queue     queue = session->queue; /* a handle; measuring only renews estimates */
	uint64_t  n_steps = 0;
	uint32_t  i = 0;

	g_assert(session->move == NULL && session->left == NULL && session->note == NULL);
	snapshot->addr = session->addr;
	snapshot->messages = g_array_sized_new(FALSE, FALSE, sizeof(Held), session->window.n);
	describe(snapshot, session);
	for (const InFlight *flight; (flight = window_next(&session->window, &i)) != NULL;)
		hold(snapshot, &flight->delivery, flight->packet_id);
	snapshot->queue = queue_reader_new(&session->queue, UINT64_MAX);
	snapshot->table = table;
	begin_session(table);
	snapshot->shares_segments = queue_measure_broadcasts(&queue, &n_steps) > 0;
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

/* `digest` is NULL unless the message is shared. */
static void
write_message(const Snapshot *snapshot, const Held *held, const BackupDigest *digest)
{
	const Delivery  *delivery = &held->delivery;
	VmqGrant         grant = delivery_grant(delivery);
	Record           sent = {.type = RECORD_ACCEPTED,
	                         .session = record_addr(snapshot->addr),
	                         .packet_id = held->packet_id};
	g_autofree char *filter = NULL;

	if (digest != NULL) {
		sent.type = RECORD_SENT;
		sent.message = write_reference(snapshot, delivery, digest);
	} else if (delivery->msg != NULL) {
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
move_messages(Snapshot *snapshot, Buf *part, size_t most, Buf *out)
{
	Buf        records = {0};
	size_t     shared_bytes = 0;
	Held       held;
	ReadResult result = READ_FROM_MEMORY;

	journal_copy_to(&records);
	while (buf_size(part) + buf_size(&records) + shared_bytes < most &&
	       (result = take_message(snapshot, &held)) < READ_WAITS) {
		const BackupDigest *digest = NULL;

		if (held.delivery.qos > 0 && may_be_shared(snapshot, &held.delivery, result))
			digest = share(snapshot->table, held.delivery.msg, result, &records, out);
		if (held.packet_id != 0 || held.delivery.qos > 0)
			write_message(snapshot, &held, digest);
		shared_bytes += digest != NULL ? msg_bytes(held.delivery.msg) : 0;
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

	SnapshotStep next = move_messages(snapshot, &part, most, out);

	if (!snapshot->has_begun || buf_size(&part) > buf_size(&snapshot->start))
		backup_put(out, snapshot->has_begun ? BACKUP_MORE : BACKUP_SESSION,
		           buf_bytes(&part));
	buf_free(&part);
	snapshot->has_begun = true;
	return next;
}

/* ---- loading one ---- */

/* An image keeps a message only for a session. */
VmqMsg *
snapshot_load_shared(const BackupEntry *entry, uint64_t name)
{
	VmqBytes            rest = backup_read_shared(entry);
	Buf                 unit = {0};
	Record              message;
	const ImageSession *stored;
	VmqMsg             *msg = NULL;

	record_decode(&rest, &message);
	message.message = name;
	buf_append_u8(&unit, RECORD_VERSION);
	record_encode(&unit, &(Record){RECORD_SESSION, .session = 1, .client_id = vmq_bytes("-")});
	record_encode(&unit, &message);
	record_encode(&unit, &(Record){RECORD_RECEIVER, .session = 1, .message = name, .qos = 1});
	buf_append_bytes(&unit, rest);

	Image *image = stored_read(buf_bytes(&unit), FROM_BACKUP, &stored);

	buf_free(&unit);
	if (image == NULL)
		return NULL;
	msg = vmq_msg_ref(((ImageDelivery *) stored->waiting.head->data)->message->object);
	stored_free(image);
	msg->name = name;

	/*
	 * As an interned one, it is a broadcast for the first queue already, and is not written for each
	 * session. No search by content must reach it, or a session could get it twice.
	 */
	intern_add((InternKey){intern_get_key(msg).hash, (uint32_t) name | UINT32_C(1) << 31}, msg);
	return msg;
}

/*
 * Puts the shared messages in the place of the placeholders. A session with a life of its own may have
 * the message already, and gets a copy.
 */
static void
resolve(const Session *session, const GQueue *deliveries, GHashTable *shared)
{
	bool is_apart = session->merge != MERGE_NONE || session->outlet != NULL ||
	                session->kind == SESSION_GROUP_QUEUE;

	for (const GList *link = deliveries->head; shared != NULL && link != NULL;
	     link = link->next) {
		const ImageDelivery *stored = link->data;
		const uint8_t       *digest =
                        stored->message != NULL ? image_read(stored->record).key.data : NULL;

		if (digest == NULL)
			continue;

		VmqMsg *msg = g_hash_table_lookup(shared, digest);

		vmq_msg_unref(stored->message->object);
		stored->message->object = is_apart ? durable_duplicate(msg) : vmq_msg_ref(msg);
	}
}

static const char *
load_part(const ImageSession *stored, bool is_first, GHashTable *shared)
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
	if (is_first || stored->filters != NULL)
		outcome_report_load(session, VMQ_SESSION_BACKUP);
	resolve(session, &stored->in_flight, shared);
	resolve(session, &stored->waiting, shared);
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
snapshot_load(const BackupEntry *part, GHashTable *shared)
{
	const ImageSession *stored;
	Buf                 unit = {0};

	if (shared != NULL)
		backup_expand(&unit, part);

	Image *image = stored_read(shared != NULL ? buf_bytes(&unit) : part->content, FROM_BACKUP,
	                           &stored);

	buf_free(&unit);
	if (image == NULL)
		return "its records are malformed";

	/* The image gets its own messages back, because it writes to them when it is freed. */
	g_autoptr(GPtrArray) own = g_ptr_array_new();
	GList *link = image->in_order.head;

	for (; shared != NULL && link != NULL; link = link->next)
		g_ptr_array_add(own, vmq_msg_ref(((ImageMessage *) link->data)->object));

	const char *why = load_part(stored, part->kind == BACKUP_SESSION, shared);

	link = image->in_order.head;
	for (unsigned i = 0; i < own->len && link != NULL; i++, link = link->next) {
		vmq_msg_unref(((ImageMessage *) link->data)->object);
		((ImageMessage *) link->data)->object = own->pdata[i];
	}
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
