/* SPDX-License-Identifier: Apache-2.0 */
/* backup.c - the entries of a backup */
#include "journal/backup.h"

#include "base/hash.h"
#include "mqtt/packet.h"
#include "mqtt/topic.h"

#define TIME_BYTES 8

static uint64_t
read_number(const uint8_t *at, size_t size)
{
	uint64_t value = 0;

	for (size_t i = 0; i < size; i++)
		value = value << 8 | at[i];
	return value;
}

static void
put_time(Buf *out, int64_t time_ms)
{
	buf_append_be32(out, (uint32_t) ((uint64_t) time_ms >> 32));
	buf_append_be32(out, (uint32_t) time_ms);
}

static void
put_head(Buf *out, BackupKind kind, size_t size)
{
	g_assert(size <= BACKUP_MAX_BYTES);
	buf_append_u8(out, (uint8_t) kind);
	buf_append_be32(out, (uint32_t) size);
}

void
backup_put(Buf *out, BackupKind kind, VmqBytes content)
{
	put_head(out, kind, content.size);
	buf_append_bytes(out, content);
}

uint64_t
backup_measure(const uint8_t *head)
{
	return BACKUP_HEAD_BYTES + read_number(head + 1, BACKUP_HEAD_BYTES - 1);
}

bool
backup_cut(VmqBytes *rest, BackupEntry *entry)
{
	if (rest->size < BACKUP_HEAD_BYTES || rest->size < backup_measure(rest->data))
		return false;

	size_t size = (size_t) backup_measure(rest->data);

	entry->kind = (BackupKind) rest->data[0];
	entry->content = (VmqBytes){rest->data + BACKUP_HEAD_BYTES, size - BACKUP_HEAD_BYTES};
	*rest = (VmqBytes){rest->data + size, rest->size - size};
	return true;
}

/* ---- contents ---- */

Record
backup_first_record(const BackupEntry *entry)
{
	VmqBytes rest = {entry->content.data + 1, entry->content.size - 1};
	Record   record;
	bool     is_read = record_decode(&rest, &record);

	g_assert(is_read);
	return record;
}

void
backup_put_setting(Buf *out, const BackupSetting *setting)
{
	size_t key_size = strlen(setting->key) + 1, value_size = strlen(setting->value) + 1;

	put_head(out, BACKUP_SETTING, TIME_BYTES + key_size + value_size);
	put_time(out, setting->forget_ms);
	buf_append(out, setting->key, key_size);
	buf_append(out, setting->value, value_size);
}

BackupSetting
backup_read_setting(const BackupEntry *entry)
{
	const char *key = (const char *) entry->content.data + TIME_BYTES;

	return (BackupSetting){.key = key,
	                       .value = key + strlen(key) + 1,
	                       .forget_ms = (int64_t) read_number(entry->content.data, TIME_BYTES)};
}

void
backup_put_times(Buf *out, int64_t began_ms, int64_t ended_ms)
{
	put_head(out, BACKUP_TIMES, 2 * TIME_BYTES);
	put_time(out, began_ms);
	put_time(out, ended_ms);
}

void
backup_read_times(const BackupEntry *entry, int64_t *began_ms, int64_t *ended_ms)
{
	*began_ms = (int64_t) read_number(entry->content.data, TIME_BYTES);
	*ended_ms = (int64_t) read_number(entry->content.data + TIME_BYTES, TIME_BYTES);
}

BackupKey
backup_key(VmqBytes client_id, VmqBytes mount)
{
	g_autoptr(GChecksum) sum = g_checksum_new(G_CHECKSUM_SHA256);
	BackupKey key;

	g_checksum_update(sum, client_id.data, (gssize) client_id.size);
	g_checksum_update(sum, (const guchar *) "", 1);
	g_checksum_update(sum, mount.data, (gssize) mount.size);
	g_strlcpy(key.text, g_checksum_get_string(sum), sizeof(key.text));
	return key;
}

/* ---- shared messages ---- */

guint
backup_digest_hash(gconstpointer digest)
{
	return (guint) hash_bytes((VmqBytes){digest, sizeof(BackupDigest)});
}

gboolean
backup_digest_equal(gconstpointer a, gconstpointer b)
{
	return memcmp(a, b, sizeof(BackupDigest)) == 0;
}

static VmqBytes
skip(VmqBytes bytes, size_t size)
{
	return bytes.size > size ? (VmqBytes){bytes.data + size, bytes.size - size} : (VmqBytes){0};
}

void
backup_put_shared(Buf *out, const BackupDigest *digest, VmqBytes records)
{
	put_head(out, BACKUP_SHARED, sizeof(*digest) + 1 + records.size);
	buf_append(out, digest, sizeof(*digest));
	buf_append_u8(out, RECORD_VERSION);
	buf_append_bytes(out, records);
}

VmqBytes
backup_read_shared(const BackupEntry *entry)
{
	return skip(entry->content, sizeof(BackupDigest) + 1);
}

VmqBytes
backup_get_records(const BackupEntry *entry)
{
	bool is_part = entry->kind == BACKUP_SESSION || entry->kind == BACKUP_MORE;

	return is_part ? skip(entry->content, 1) : (VmqBytes){0};
}

static bool
is_reference(const Record *record)
{
	return record->type == RECORD_RECEIVER && record->key.data != NULL;
}

bool
backup_cut_reference(VmqBytes *rest, Record *reference)
{
	while (rest->size > 0 && record_decode(rest, reference))
		if (is_reference(reference))
			return true;
	return false;
}

void
backup_expand(Buf *out, const BackupEntry *part)
{
	VmqBytes rest = backup_get_records(part);
	Record   record;

	buf_append_u8(out, part->content.data[0]);
	for (const uint8_t *start = rest.data; rest.size > 0 && record_decode(&rest, &record);
	     start = rest.data) {
		if (is_reference(&record))
			record_encode(out, &(Record){.type = RECORD_MESSAGE,
			                             .message = record.message,
			                             .topic = vmq_bytes("-")});
		buf_append(out, start, (size_t) (rest.data - start));
	}
}

/* ---- checks ---- */

static const char *
check_setting(const BackupEntry *entry, BackupCounts *counts)
{
	VmqBytes content = entry->content;
	unsigned n_ends = 0;

	for (size_t i = TIME_BYTES; i < content.size; i++)
		n_ends += content.data[i] == '\0';
	if (n_ends != 2 || content.data[content.size - 1] != '\0')
		return "a user, role or ban is malformed";

	const char *key = backup_read_setting(entry).key;

	counts->users += g_str_has_prefix(key, "user/");
	counts->roles += g_str_has_prefix(key, "role/");
	counts->bans += g_str_has_prefix(key, "ban/");
	return NULL;
}

/* Accepts a string that is missing. */
static bool
is_name(VmqBytes name)
{
	return name.size == 0 || (name.size <= MQTT_MAX_STRING &&
	                          g_utf8_validate_len((const char *) name.data, name.size, NULL));
}

/* The journal has more kinds of records, and of topics, than a backup may bring into a broker. */
static const char *
check_record(const Record *record)
{
	const char *fault = record_find_fault(record);

	if (fault != NULL)
		return fault;
	if (!is_name(record->client_id) || !is_name(record->username) || !is_name(record->mount) ||
	    !is_name(record->listener))
		return "a name is not UTF-8, or too long";
	if (record->type == RECORD_MESSAGE && !mqtt_topic_is_valid(record->topic))
		return "topic is not valid";
	if (record->payload.size > MQTT_MAX_REMAINING)
		return "a payload is too large";
	if (record->type == RECORD_RECEIVER && record->qos == 0)
		return "a queued message has QoS 0";
	if (is_reference(record) &&
	    (record->key.size != sizeof(BackupDigest) || record->flags & RECORD_SHARED))
		return "a reference to a shared message is malformed";
	return NULL;
}

static bool
may_begin(BackupKind kind, const Record *record)
{
	if (kind == BACKUP_RETAINED)
		return record->type == RECORD_MESSAGE && record->payload.size > 0;
	if (kind == BACKUP_SHARED) /* with a key it would be a will */
		return record->type == RECORD_MESSAGE && record->key.size == 0;
	return record->type == RECORD_SESSION && record->interval_s > 0 &&
	       !(record->flags & (RECORD_SINK | RECORD_LEFT));
}

static bool
may_follow(const Record *first, const Record *record)
{
	switch ((unsigned) record->type) {
	case RECORD_CLOCK:
	case RECORD_UNKNOWN:
		return true;
	case RECORD_MESSAGE:
		return first->type == RECORD_SESSION;
	case RECORD_SUBSCRIBE:
	case RECORD_PROGRESS:
	case RECORD_INCOMING:
	case RECORD_RECEIVER:
	case RECORD_SENT:
	case RECORD_ACCEPTED:
		return first->type == RECORD_SESSION && record->session == first->session;
	default:
		return false;
	}
}

static bool
is_group_queue(const Record *session)
{
	return session->mount.size == strlen("$share") &&
	       memcmp(session->mount.data, "$share", session->mount.size) == 0;
}

static const char *
check_unit(const BackupEntry *entry, BackupCounts *counts)
{
	VmqBytes rest =
		skip(entry->content, entry->kind == BACKUP_SHARED ? sizeof(BackupDigest) : 0);
	Record      first, record;
	const char *fault;

	if (rest.size == 0 || rest.data[0] == 0)
		return "a unit has no version";
	if (rest.data[0] > RECORD_VERSION_READ)
		return "its records are those of a later version of vibemq";
	rest = (VmqBytes){rest.data + 1, rest.size - 1};
	if (!record_decode(&rest, &first) || !may_begin(entry->kind, &first))
		return "a unit does not begin with its session or its message";
	for (fault = check_record(&first); fault == NULL && rest.size > 0;) {
		if (!record_decode(&rest, &record) || !may_follow(&first, &record))
			return "a record is malformed, or in the wrong place";
		fault = check_record(&record);
		counts->subscriptions += record.type == RECORD_SUBSCRIBE && !is_group_queue(&first);
		counts->messages += record.type == RECORD_RECEIVER;
		counts->references += is_reference(&record);
	}
	counts->retained += entry->kind == BACKUP_RETAINED;
	counts->sessions += entry->kind == BACKUP_SESSION && !is_group_queue(&first);
	return fault;
}

const char *
backup_check(const BackupEntry *entry, BackupCounts *counts)
{
	switch (entry->kind) {
	case BACKUP_SETTING:
		return check_setting(entry, counts);
	case BACKUP_RETAINED:
	case BACKUP_SESSION:
	case BACKUP_MORE:
	case BACKUP_SHARED:
		return check_unit(entry, counts);
	case BACKUP_TIMES:
		return entry->content.size == 2 * TIME_BYTES ? NULL : "its times are malformed";
	case BACKUP_END:
		return "its end comes too early";
	}
	return "an entry is of an unknown kind";
}
