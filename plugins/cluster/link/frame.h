/* SPDX-License-Identifier: Apache-2.0 */
/*
 * frame.h - encodes and decodes the messages that nodes send over links
 *
 * PROTOCOL.md describes them: frames in 6.4 to 6.6, and the additions of vibemqd in 7.3 and 7.4. A
 * VibeMQ node ignores the trailer, and is never sent a message that it does not know.
 *
 * Pure:   no sockets, no time.
 * Memory: decoded frames point into the input. Frames are appended to `out`.
 */
#pragma once

#include <vibemq/broker.h>
#include <vibemq/group.h>
#include <vibemq/message.h>
#include <vibemq/types.h>

/* The length at the beginning of each frame. */
#define FRAME_HEAD_BYTES 4

/* The largest frame that a VibeMQ node accepts, its length included (PROTOCOL.md, 6.10). */
#define FRAME_MAX_VIBEMQ 65536

#define FRAME_PROTOCOL_VERSION 1

typedef enum {
	FRAME_HELLO,
	FRAME_HELLO_ACK,
	FRAME_PUBLISH,
	FRAME_SUBSCRIPTION_SYNC,
	FRAME_SUBSCRIPTION_UPDATE,
	FRAME_PING,
	FRAME_PONG,
	FRAME_GOODBYE,

	/* Only between vibemqd nodes (PROTOCOL.md, 7.4). */
	FRAME_PUSHED,        /* all retained messages that the receiver lacked have been sent */
	FRAME_ACK,           /* the messages up to `number` have been processed */
	FRAME_RETAINED_SUMS, /* checksums of the sender's retained messages */
	FRAME_CLAIMS,        /* clients that have connected to the sender (claims.h) */
	FRAME_CLAIM_ANSWERS,
	FRAME_GROUPS, /* the members of shared groups on the sender's node */
	FRAME_RESERVED_216,
	FRAME_RESERVED_217,
	FRAME_COMMAND,  /* of an operator at one of the nodes, or its answer (commands.h) */
	FRAME_PAUSED,   /* the sender has more messages, and waits for a PORTION (portions.h) */
	FRAME_PORTION,  /* how many of them it may send */
	FRAME_REGISTRY, /* users, roles and bans (entries.h) */
	FRAME_AGENT,    /* a message of agent/agent.h, in `payload` */
	FRAME_VERSION,  /* what follows may need the version `number` of the cluster map */
	FRAME_PRESENCE, /* connections that have published, in `payload` (peer_presence.h) */
	FRAME_ROOM,     /* what the sender's members of a shared group can take (credit.h) */
	FRAME_SLICES, /* in `payload`: parts of the retained messages, or their checksums (push.h) */
	FRAME_BOUND,  /* `number` is the bound for the keyed group in `topic` (bounds.h) */
	FRAME_CLOSED, /* `number` is a FrameClosedStep for the filter in `topic` (closed_filters.h) */
	FRAME_N_TYPES,
} FrameType;

typedef enum {
	FRAME_CLOSED_NONE, /* no filter is closed any more */
	FRAME_CLOSED_ADD,
	FRAME_CLOSED_REMOVE,
} FrameClosedStep;

/* A list of strings, still encoded. frame_decode() has checked it. */
typedef struct {
	VmqBytes rest;
	uint64_t n;
} FrameStrings;

typedef enum {
	FRAME_CLAIM_CLEAN_START = 1,
	FRAME_CLAIM_CONNECTED = 2, /* the client has its CONNACK already */
	FRAME_CLAIM_HAS_USER = 4,
	FRAME_CLAIM_OVER = 8,         /* a newer claim has replaced it */
	FRAME_CLAIM_HAS_SESSION = 16, /* the sender has a session of the client, and of its user */
	FRAME_CLAIM_OPEN = 32, /* it was answered with CLOSING, perhaps by an earlier process */
} FrameClaimFlags;

/* A client that has connected to the sender. */
typedef struct {
	uint64_t number; /* ascending, for one process of the sender */
	VmqStamp stamp;
	uint8_t  flags; /* FrameClaimFlags */
	VmqBytes client_id, mount, username;
} FrameClaim;

typedef enum {
	FRAME_CLAIM_CLOSING = 1, /* the client's connection to the sender is being closed */
	FRAME_CLAIM_CLOSED,      /* and now it is, and its will is published */
	FRAME_CLAIM_OTHER_USER,  /* the client identifier is in use by another user name */
	FRAME_CLAIM_ASK_AGAIN,   /* the session was on its way to a third node, which has it now */
	FRAME_CLAIM_STAYS,       /* the sender has the session, and cannot send it now */
	FRAME_CLAIM_CLEANED,     /* sessions that were last used before the stamp must end */
	FRAME_CLAIM_UNSAFE,  /* like CLOSED, but a crash of the sender can bring the session back */
	FRAME_CLAIM_PROMISE, /* about no claim: for `number` ms the sender waits for answers */
} FrameClaimResult;

/* The answer to a claim that concerns a client of the sender. */
typedef struct {
	uint64_t number; /* of the claim */
	uint8_t  result; /* FrameClaimResult; later versions may have others */
	VmqStamp stamp;  /* of the sender's own claim */
	VmqBytes client_id, mount;
} FrameClaimAnswer;

/* A list of claims or answers, still encoded. frame_decode() has checked it. */
typedef struct {
	VmqBytes rest;
	uint64_t n;
} FrameClaims;

typedef enum {
	FRAME_COMMAND_READ = 1, /* `text` is a request, which may change nothing */
	FRAME_COMMAND_CHANGE,   /* a request that may */
	FRAME_COMMAND_NEXT,     /* the next part of the answer is wanted */
	FRAME_COMMAND_CANCEL,   /* no further part */
	FRAME_COMMAND_LINES,    /* `text` is a part of the answer */
	FRAME_COMMAND_LAST,     /* and the last one */
} FrameCommandStep;

/* A command that an operator gives at one node, and another one runs. */
typedef struct {
	uint64_t number; /* of the command, chosen by the node that was asked first */
	uint8_t  step;   /* FrameCommandStep */
	VmqBytes text;
} FrameCommand;

typedef enum {
	FRAME_REGISTRY_ASK = 1, /* as SUMS, and the receiver answers with its own */
	FRAME_REGISTRY_SUMS,    /* checksums: the receiver sends the parts that differ, and END */
	FRAME_REGISTRY_ENTRIES, /* as vmq_registry_pack() writes them */
	FRAME_REGISTRY_END,
} FrameRegistryStep;

typedef struct {
	uint8_t  step; /* FrameRegistryStep */
	VmqBytes bytes;
} FrameRegistry;

/* The sender pauses again when it has reached one of them. With 0 messages it does not. */
typedef struct {
	uint64_t messages, bytes;
} FramePortion;

typedef struct {
	VmqBytes     group;
	FramePortion arrived;        /* since the last ROOM for the group */
	uint32_t     n_idle, n_free; /* behind these, as in VmqGroupRoom */
	uint32_t
		n_share; /* without room: the part of what the members have lately taken that is due to each node */
	bool is_behind;  /* as vmq_group_is_behind(); a flag of the trailer */
} FrameRoom;

/* Which members are set depends on the type. */
typedef struct {
	FrameType    type;
	bool         canonical; /* every number was in its shortest form */
	VmqBytes     node_id;   /* HELLO, HELLO_ACK */
	uint8_t      version;
	VmqBytes     topic, payload, origin; /* PUBLISH */
	uint8_t      qos;                    /* as received: above 2 means 2 */
	bool         retain;
	FrameStrings added;   /* SUBSCRIPTION_SYNC: all filters; SUBSCRIPTION_UPDATE */
	FrameStrings removed; /* SUBSCRIPTION_UPDATE */
	uint64_t     number;  /* ACK; CLAIM_ANSWERS: the last claim that has arrived */
	uint64_t     series;  /* CLAIMS, CLAIM_ANSWERS: of claims, see claims.h */
	FrameClaims  claims;  /* CLAIMS, CLAIM_ANSWERS */
	VmqBytes     sums;    /* RETAINED_SUMS, see frame_get_sum() */
	bool         is_first; /* GROUPS: replaces all that was told; PAUSED: of a backlog */
	FrameStrings groups;   /* GROUPS, see frame_next_group() */
	FrameCommand command;  /* COMMAND */
	FramePortion portion;  /* PORTION */
	FrameRoom     room;     /* ROOM */
	FrameRegistry registry; /* REGISTRY */
	VmqBytes     trailer; /* the bytes after the message, for trailer_decode() */
} Frame;

/* ---- decoding ---- */

typedef enum { FRAME_WHOLE, FRAME_NEED_MORE, FRAME_TOO_LARGE } FrameStatus;

/*
 * Finds the frame at the beginning of `in`: `body` is the frame without its length, `used` the size
 * with it. `used` is also set for a frame that is too large, which may not have arrived completely.
 */
FrameStatus frame_cut(VmqBytes in, size_t max_bytes, VmqBytes *body, size_t *used);

/* False if the frame must be skipped; `why` is then a static string. */
bool frame_decode(VmqBytes body, Frame *frame, const char **why);

/* Takes the next string from the list; false at its end. */
bool frame_next_string(FrameStrings *strings, VmqBytes *string);

/* Takes the next claim or answer from the list; false at its end. */
bool frame_next_claim(FrameClaims *claims, FrameClaim *claim);
bool frame_next_claim_answer(FrameClaims *answers, FrameClaimAnswer *answer);

/* A shared group, "$share/group/filter", and its members on the sender's node. */
typedef struct {
	VmqBytes   name;
	VmqMembers members;
} FrameGroup;

bool frame_next_group(FrameStrings *groups, FrameGroup *group);

/* The checksum of one of the VMQ_RETAINED_PARTS parts, see vmq_retained_slice_totals(). */
uint64_t frame_get_sum(const Frame *frame, unsigned part);

/* ---- the trailer (PROTOCOL.md, 7.3) ---- */

typedef enum {
	TRAILER_CAPS = 1,
	TRAILER_PROPERTIES,
	TRAILER_EXPIRY,
	TRAILER_STAMP,
	TRAILER_FLAGS,
	TRAILER_MAX_FRAME,
	TRAILER_PROCESS,
	TRAILER_NUMBER,
	TRAILER_GROUP,
	TRAILER_REFUSALS,
	TRAILER_WORKER,
	TRAILER_CONNECTION,
	TRAILER_SENDER,
	TRAILER_MEMBERSHIP,
	TRAILER_RETURNS,
	TRAILER_N_TYPES,
} TrailerType;

typedef enum {
	TRAILER_REPEATED = 1, /* a retained message that was published earlier */
	TRAILER_WILL = 2,     /* as VmqDraft.is_will */
	TRAILER_ASKS = 4,     /* for an acknowledgement: see PROTOCOL.md, 7.5 */
	TRAILER_BLOCKED = 8,  /* of a BOUND frame: as VmqNodeBound.is_blocked */
	TRAILER_BEHIND = 16,  /* of a ROOM frame: as FrameRoom.is_behind */
} TrailerFlags;

typedef struct {
	VmqBytes caps;       /* capabilities of the node, separated by spaces */
	VmqBytes properties; /* MQTT 5 properties, as in a PUBLISH packet */
	uint32_t expiry_s;   /* seconds left, or VMQ_NO_EXPIRY */
	VmqStamp stamp;      /* 0: none */
	uint64_t flags;      /* TrailerFlags */
	uint64_t max_frame;  /* that the node accepts, without its length; 0: not told */
	uint64_t process;    /* a random number, another one after each start; 0: not told */
	uint64_t number;     /* of a message that must be acknowledged; 0: it need not be */
	VmqBytes group;      /* the receivers, as in VmqDraft.group; data NULL: all subscribers */
	uint64_t refusals;   /* how many nodes had no member of this group */
	uint8_t  worker;     /* of the node, which has published the message: see marks.h */
	uint16_t sender;     /* with a group: vmq_msg_get_sender() */
	VmqBytes connection; /* of a will: see <vibemq/presence.h> */
	VmqBytes membership; /* of the only group of a GROUPS frame */
	uint64_t returns;    /* with a group: vmq_group_get_returns() */
} Trailer;

#define TRAILER_INIT { .expiry_s = VMQ_NO_EXPIRY }

/* Returns false, and sets `out` to TRAILER_INIT, if these bytes are no trailer or are malformed. */
bool trailer_decode(VmqBytes bytes, Trailer *out);

/* ---- encoding; `trailer` and lists may be NULL ---- */

typedef struct {
	VmqBytes    topic, payload;
	uint8_t     qos;
	bool        retain;
	const char *origin;
} FramePublish;

void frame_put_hello(GByteArray *out, FrameType type, const char *node_id, const Trailer *trailer);
void frame_put_publish(GByteArray *out, const FramePublish *publish, const Trailer *trailer);
void frame_put_sync(GByteArray *out, const GPtrArray *filters);
void frame_put_update(GByteArray *out, const GPtrArray *added, const GPtrArray *removed);
void frame_put_paused(GByteArray *out, bool is_first);
void frame_put_portion(GByteArray *out, FramePortion portion);
void frame_put_room(GByteArray *out, const FrameRoom *room);
void frame_put_bound(GByteArray *out, const char *group, VmqStamp bound, bool is_blocked);
void frame_put_closed(GByteArray *out, FrameClosedStep step, const char *filter);
void frame_put_ack(GByteArray *out, uint64_t number, uint64_t backlog);
void frame_put_version(GByteArray *out, uint64_t version);
void frame_put_agent(GByteArray *out, VmqBytes message);
void frame_put_presence(GByteArray *out, VmqBytes connections);
void frame_put_retained_sums(GByteArray *out, const uint64_t sums[VMQ_RETAINED_PARTS]);
void frame_put_slices(GByteArray *out, VmqBytes bytes);
void frame_put_claims(GByteArray *out, uint64_t series, const FrameClaim *claims, unsigned n);
void frame_put_claim_answers(GByteArray *out, uint64_t series, uint64_t number,
                             const FrameClaimAnswer *answers, unsigned n);
void frame_put_groups(GByteArray *out, bool is_first, const FrameGroup *groups, size_t n);
void frame_put_group(GByteArray *out, const FrameGroup *group, const Trailer *trailer);
void frame_put_command(GByteArray *out, const FrameCommand *command);
void frame_put_registry(GByteArray *out, const FrameRegistry *registry);
void frame_put_echo(GByteArray *out, FrameType type, uint64_t number); /* PING, PONG */
void frame_put_empty(GByteArray *out, FrameType type); /* PING, PONG, GOODBYE, PUSHED */
