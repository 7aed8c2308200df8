/* SPDX-License-Identifier: Apache-2.0 */
/*
 * record.h - the records of the journal, and their encoding
 *
 * A record says one thing that has changed. The records of everything that changed together are a
 * *unit*: on disk there is the whole unit or nothing of it. RECORD_TYPES lists what each record
 * has; all fields that are not listed there are 0.
 *
 * A session is named by its address, which is valid until the next RECORD_START. A message is named
 * by a reading of the hybrid logical clock of the node that wrote the record. No other message of
 * this node ever gets the same name, also after a restart, and later messages have higher names.
 *
 * The format
 *
 * A unit is a version in one byte, and then records. A record is its type in one byte, and the
 * fields that RECORD_TYPES lists, in the order of the struct. A number has seven bits in each byte,
 * the lowest first; the highest bit says that another byte follows. A string has its length plus 1
 * in front, and only a 0 if there is none.
 *
 * Everything that is newer than version 2 travels as an *addition*: the payload of a NOTE for
 * session 0, which does not exist. So every reader of version 2 can step over it. The payload
 * begins with a number:
 *
 *	0	Fields of the record before it follow, each as its tag and a string. The string has
 *		the bytes of the field, or its number. Fields that are 0 or missing are left out.
 *	other	A record of this type. Its fields follow as in any other record.
 *
 * How to change the format
 *
 * 1. The rows of RECORD_TYPES never change, nor does their order. A new field is a row of
 *    RECORD_ADDED_FIELDS, with a tag that was never used. A new type is a last row of RECORD_TYPES.
 *    A record without the new field must mean what it meant before.
 * 2. A reader skips the types and tags that it does not know. It keeps such fields with their
 *    record, so a replica gives them back. If skipping does no harm, nothing else is to be done.
 * 3. If a reader must not skip it, the units that have it get a higher version. A reader refuses a
 *    unit above RECORD_VERSION_READ, and applies nothing of it. Raise RECORD_VERSION_READ one release
 *    before RECORD_VERSION: nodes tell each other the former, and a node sends no records to one
 *    that reads less than it writes.
 * 4. Units of all versions from 1 on stay readable. Version 2 added NOTE, PROGRESS and RECORD_SINK.
 *    Version 3 added SEGMENT. Only units with such a record have it. Version 4 added RECORD_QUEUE,
 *    and only units with that have it.
 *
 * Threads: any.    Memory: a decoded record points into the bytes that it was read from.
 */
#pragma once

#include "base/buf.h"

#define RECORD_VERSION      2 /* of the units that are written */
#define RECORD_VERSION_READ 4 /* the highest one that can be read */

#define RECORD_VERSION_OF_SEGMENT 3
#define RECORD_VERSION_OF_QUEUE   4

/* clang-format off */
#define RECORD_NUMBERS(NUMBER) \
	NUMBER(session)     /* a VmqAddr, see record_addr() */ \
	NUMBER(message)     /* the name of a message */ \
	NUMBER(packet_id)   /* of a sink: the number that it has given to the message */ \
	NUMBER(qos) \
	NUMBER(flags)       /* RecordFlags */ \
	NUMBER(time_ms)     /* since the Unix epoch */ \
	NUMBER(interval_s) \
	NUMBER(delay_s) \
	NUMBER(id)          /* a Subscription Identifier; 0: none */ \
	NUMBER(protocol)    /* the client's, as in CONNECT */ \
	NUMBER(stamp)       /* of a retained message */ \
	NUMBER(skew_ms)     /* signed: how far the clock of `time_ms` had been set since START */ \
	NUMBER(count)       /* of the deliveries in a segment */ \
	NUMBER(size)        /* their bytes in memory */ \
	NUMBER(offset)      /* of a block in a segment */ \
	NUMBER(pinned)      /* a number of deliveries: see queue_pin_tail() */ \
	NUMBER(own_id)      /* a Subscription Identifier plus 1 */

/* A value without data is not the same as an empty one: a user name may be missing or empty. */
#define RECORD_STRINGS(STRING) \
	STRING(client_id) \
	STRING(username) \
	STRING(listener)    /* the client's, as the configuration has its address */ \
	STRING(mount)       /* the mount point of the client's listener */ \
	STRING(filter)      /* with "$share/<group>/" if it is shared */ \
	STRING(ids)         /* Subscription Identifiers, 32 bits each, little endian */ \
	STRING(topic) \
	STRING(properties)  /* as in VmqDraft */ \
	STRING(payload) \
	STRING(origin)      /* the node that a message was published to; none: this one */ \
	STRING(places)      /* as in ScanProgress */ \
	STRING(key)         /* of an entry of the registry */

#define RECORD_TYPES(TYPE) \
	/* \
	 * The broker has started. Addresses that were used before mean nothing any more. With \
	 * RECORD_COPY it goes on with what a copy elsewhere had, which follows in the next round. \
	 */ \
	TYPE(START, HAS(time_ms) | HAS(flags)) \
	\
	/* \
	 * There is a session, with this address from now on. `time_ms` is when its client \
	 * disconnected; 0: it is connected. `interval_s` is the Session Expiry Interval. With \
	 * RECORD_LEFT, only its subscriptions are here, and the client can have another one. \
	 */ \
	TYPE(SESSION, HAS(session) | HAS(client_id) | HAS(mount) | HAS(username) | HAS(interval_s) | \
	              HAS(time_ms) | HAS(flags) | HAS(listener)) \
	TYPE(SESSION_END, HAS(session)) \
	\
	/* The will, until the next such record. Without a topic there is none. */ \
	TYPE(WILL, HAS(session) | HAS(topic) | HAS(properties) | HAS(payload) | HAS(qos) | HAS(flags) | \
	           HAS(interval_s) | HAS(delay_s) | HAS(protocol) | HAS(listener)) \
	\
	/* With RECORD_SCAN, retained messages are to be sent for the subscription. */ \
	TYPE(SUBSCRIBE, HAS(session) | HAS(filter) | HAS(qos) | HAS(flags) | HAS(id)) \
	TYPE(UNSUBSCRIBE, HAS(session) | HAS(filter)) \
	TYPE(SCANNED, HAS(session)) /* all retained messages were sent */ \
	\
	/* The content of a message; `time_ms` is when it expires. Others say what becomes of it. */ \
	TYPE(MESSAGE, HAS(message) | HAS(qos) | HAS(flags) | HAS(time_ms) | HAS(stamp) | HAS(topic) | \
	              HAS(properties) | HAS(payload) | HAS(origin) | HAS(client_id) | HAS(username) | \
	              HAS(listener)) \
	TYPE(RETAINED, HAS(message) | HAS(flags)) /* with an empty payload: its topic was cleared */ \
	\
	/* \
	 * A delivery: the session gets the message, which is sent, perhaps accepted, and done. A \
	 * member of several shared groups gets it once for each. The filter is missing if the group \
	 * has no members any more. \
	 */ \
	TYPE(RECEIVER, HAS(session) | HAS(message) | HAS(qos) | HAS(flags) | HAS(filter) | HAS(ids)) \
	TYPE(SENT, HAS(session) | HAS(message) | HAS(flags) | HAS(packet_id) | HAS(filter)) \
	TYPE(ACCEPTED, HAS(session) | HAS(packet_id)) /* PUBREC */ \
	TYPE(DONE, HAS(session) | HAS(packet_id)) \
	TYPE(DROPPED, HAS(session) | HAS(message) | HAS(flags) | HAS(filter)) /* before it was sent */ \
	\
	/* The packet identifier of a QoS 2 message from the client, until its PUBREL. */ \
	TYPE(INCOMING, HAS(session) | HAS(packet_id)) \
	TYPE(RELEASED, HAS(session) | HAS(packet_id)) \
	\
	/* \
	 * Between these two everything that the journal still has to know is written again. Only \
	 * what follows ROUND is needed when ROUND_END is safe. \
	 */ \
	TYPE(ROUND, HAS(message)) \
	TYPE(ROUND_END, 0) \
	\
	/* What a sink, or the plugin that moves the session, wants to know after a restart; or nothing. */ \
	TYPE(NOTE, HAS(session) | HAS(payload)) \
	\
	/* \
	 * How far the retained messages for a subscription have been sent. Those with higher names \
	 * than `message` were published later, and are delivered directly. \
	 */ \
	TYPE(PROGRESS, HAS(session) | HAS(filter) | HAS(message) | HAS(places)) \
	\
	/* From here on, types are written as additions. */ \
	\
	/* The broker was running at this time. One follows START and ROUND; see times.c. */ \
	TYPE(CLOCK, HAS(time_ms) | HAS(skew_ms)) \
	\
	/* \
	 * A VmqEntry: `payload` is its value, `message` when it was added, and `time_ms` when it is \
	 * forgotten. Without a stamp, it has been. An older reader must not take it for a message. \
	 */ \
	TYPE(ENTRY, HAS(key) | HAS(payload) | HAS(message) | HAS(stamp) | HAS(time_ms)) \
	\
	/* \
	 * What is left of the segment named `key` (segment/block.h). A new name goes behind the \
	 * others of its session, and `count` 0 removes one. The first `id` deliveries at `offset` do \
	 * not count. `qos` is 0 if some have QoS 0. The first one was queued at `time_ms`, which is \
	 * `stamp` by the clock of the file. By that clock all have expired at `message`; 0: never. \
	 */ \
	TYPE(SEGMENT, HAS(session) | HAS(key) | HAS(count) | HAS(size) | HAS(offset) | HAS(id) | HAS(qos) | \
	              HAS(flags) | HAS(time_ms) | HAS(skew_ms) | HAS(stamp) | HAS(message))

/* The tag, the type that has got the field, and the field. */
#define RECORD_ADDED_FIELDS(ADDED) \
	ADDED(1, MESSAGE, skew_ms) \
	ADDED(2, SESSION, skew_ms) \
	ADDED(3, SESSION, stamp)   /* in a cluster: that of the last connection */ \
	ADDED(4, SESSION, message) /* and that of the Clean Start with which it began */ \
	ADDED(11, SESSION, topic)  /* while its client is connected: see session/events.h */ \
	ADDED(12, SESSION, payload) \
	ADDED(15, SESSION, key)    /* of a durable group: see group/former_members.h */ \
	ADDED(5, INCOMING, id)     /* in a cluster: the digest of the message (session/receive.c) */ \
	ADDED(6, WILL, key)        /* in a cluster: the name of its connection (core/common/presence.h) */ \
	ADDED(7, MESSAGE, key)     /* the same, if it is a will */ \
	ADDED(13, MESSAGE, packet_id) /* only in a move: the loan that has its payload */ \
	ADDED(14, RECEIVER, stamp) /* it is sorted as if its message had this later name */ \
	ADDED(16, RECEIVER, id)    /* only in a copy: how often the job has come back (core/message/returns.h) */ \
	ADDED(17, CLOCK, stamp)    /* steady_get_set_ms(): lower names of messages tell no age */ \
	ADDED(18, SEGMENT, own_id) /* replaces those in the file; see write_segment() in queue/sealed.c */ \
	ADDED(19, SEGMENT, pinned) /* so many without RECORD_AHEAD come between it and the next one */ \
	ADDED(20, SUBSCRIBE, stamp) /* only in a copy: the age of a no, see consent_write() */ \
	ADDED(21, SUBSCRIBE, count) /* the same for a bare 404 */ \
	ADDED(22, RECEIVER, key)   /* only in a backup: names the entry that has its message */ \
	ADDED(8, MESSAGE, id)      /* vmq_msg_get_sender() */
/* clang-format on */

typedef enum {
	RECORD_RETAIN = 1, /* the RETAIN flag */
	RECORD_SHARED =
		2, /* for a member of the shared group in `filter`; MESSAGE: msg_job_stamp() */
	RECORD_NO_LOCAL = 4, /* options of a subscription */
	RECORD_RETAIN_AS_PUBLISHED = 8,
	RECORD_SCAN = 16,
	RECORD_COPY =
		32, /* SESSION: all that its worker has written follows again; RETAINED; START */
	RECORD_FIRST = 64,      /* START: the journal was empty */
	RECORD_LOST_DATA = 128, /* a plugin had data about the client of MESSAGE or WILL */
	RECORD_SINK = 256, /* SESSION: no client, but a sink of a plugin; `client_id` is its name */
	RECORD_LEFT =
		512, /* SESSION: it has moved to another node; `listener` is the name of the move */
	/* PROGRESS: that began at another node, and `message` is a stamp; SESSION: `was_moved` */
	RECORD_MOVED = 1024,
	RECORD_MERGED =
		2048, /* SESSION: it was merged with one from another node; SEGMENT: of that */
	RECORD_DECIDED = 4096, /* RECEIVER: a session that is arriving has taken the message */
	RECORD_LONGEST = 8192, /* WILL: `interval_s` + 1, see VmqDraft.has_longest_expiry */
	RECORD_AHEAD = 16384, /* RECEIVER: before the segments and the other deliveries that wait */
	RECORD_QUEUE = 32768, /* SESSION: the sink is a queue of <internal/sink_queue.h> */
	RECORD_WORKER = 1 << 16, /* MESSAGE: times the worker that published it */
} RecordFlags;

#define RECORD_ENUM(type_, fields_) RECORD_##type_,
#define RECORD_NUMBER_FIELD(name_)  uint64_t name_;
#define RECORD_STRING_FIELD(name_)  VmqBytes name_;

typedef enum {
	RECORD_TYPES(RECORD_ENUM) RECORD_N_TYPES,
	RECORD_UNKNOWN = RECORD_N_TYPES, /* of a later version: it has no fields, and is skipped */
} RecordType;

typedef struct {
	RecordType type;
	RECORD_NUMBERS(RECORD_NUMBER_FIELD)
	RECORD_STRINGS(RECORD_STRING_FIELD)
	VmqBytes added; /* the added fields as they were read; unknown ones are written from here */
} Record;

/* The type must not be RECORD_UNKNOWN. */
void record_encode(Buf *out, const Record *record);

/*
 * All that the records from RECEIVER to RELEASED have without added fields. Each delivery has several of them, and
 * a whole Record would take longer to clear than to encode.
 */
typedef struct {
	RecordType type;
	uint64_t   session, message, packet_id, qos, flags;
	VmqBytes   filter, ids;
} StepRecord;

/* Writes the same bytes as record_encode(). */
void   record_encode_step(Buf *out, const StepRecord *step);
Record record_from_step(const StepRecord *step);

/* As record_encode() for a unit, which begins with its version: raises that if the record needs it. */
static inline void
record_add_to_unit(Buf *unit, const Record *record)
{
	record_encode(unit, record);
	if (record->type == RECORD_SEGMENT && unit->data[unit->start] < RECORD_VERSION_OF_SEGMENT)
		unit->data[unit->start] = RECORD_VERSION_OF_SEGMENT;
	if (record->type == RECORD_SESSION && record->flags & RECORD_QUEUE)
		unit->data[unit->start] = RECORD_VERSION_OF_QUEUE;
}

/* Reads a record from the start of `rest`, and removes it there. False if it is malformed. */
bool record_decode(VmqBytes *rest, Record *record);

/*
 * Returns what makes a record useless that could be decoded, or NULL. Another version of the broker may have
 * written it, or another node may have sent it.
 */
const char *record_find_fault(const Record *record);

/* The address of a session as a number, and back. */
static inline uint64_t
record_addr(VmqAddr addr)
{
	return (uint64_t) addr.slot << 32 | (uint64_t) addr.generation << 8 | addr.worker;
}

/* For a string that may be NULL. */
static inline VmqBytes
record_string(const char *string)
{
	return string != NULL ? vmq_bytes(string) : (VmqBytes){0};
}

/* A copy of a string that has no NUL at its end; NULL if there is none. */
static inline char *
record_dup(VmqBytes string)
{
	return string.data != NULL ? g_strndup((const char *) string.data, string.size) : NULL;
}
