/* SPDX-License-Identifier: Apache-2.0 */
/*
 * peer_priv.h - the inside of a peer, for the files that implement it
 *
 * peer.c dials the peer and follows its state. peer_receive.c has the links that the peer dialled,
 * and receives messages. peer_send.c sends messages, and peer_pace.c slows
 * down those that were kept. peer_filters.c has the filters of the peer's
 * clients, and peer_groups.c their shared groups. ownership/peer_claims.c and
 * migration/peer_moves.c are observers that keep their state here, too.
 */
#pragma once

#include "relay/entry.h"
#include "relay/peer.h"
#include "relay/spool.h"

#include <vibemq/log.h>
#include <vibemq/sink.h>

typedef struct ClaimsPeer   ClaimsPeer;
typedef struct RetainedPush RetainedPush;

/* How messages leave for a peer (peer_pace.c). */
typedef enum {
	PACE_FREE,    /* as fast as the link takes them */
	PACE_PAUSED,  /* not before the peer has asked for a portion */
	PACE_PORTION, /* until that is used up, or none is left */
} Pace;

struct Peer {
	Cluster *cluster;
	char    *name, *key;
	bool     is_alive, is_dead; /* according to gossip; neither: it has not heard enough yet */
	bool     is_full;           /* its journal, according to gossip */
	bool     said_goodbye;      /* over its last link */
	bool     goodbye_sent;      /* this node stops, and the peer has been told, */
	bool     needed_nothing;    /* and this is what peer_needs_nothing() said */
	uint64_t left_generation;   /* of its last process that stopped and left nothing behind */
	uint64_t empty_generation;  /* of one that did so without saying it (peer_left.c) */
	bool     had_no_filters;    /* when the dialled link ended, and it gives sessions away */
	int64_t  last_link_ms;      /* when a link was last there */

	/* What the cluster map says. */
	uint64_t journal; /* 0: it is not listed */
	uint64_t disk;    /* of its writer; 0: the map has not been applied to it yet */
	const char *host; /* the node of that; interned */
	const char *former_key; /* see peer_give_key(); its sink still has that. Interned, or NULL */
	bool     is_draining, has_disk, is_stranded;
	bool     has_retained; /* all that this draining journal has, once its spool is empty */

	/* The link that this node dials (peer.c). */
	char     *address;           /* of the peer's listener; NULL: not known yet */
	Link     *dialled;           /* NULL: none until the next dial */
	int64_t   up_ms;             /* since when it is up; 0: it is not */
	bool      is_vibemqd;        /* else a VibeMQ node, see shared.h */
	bool      has_journal;       /* its clients' sessions survive its end, and it had some */
	bool      interest_received; /* over this link, so gossip about it is ignored */
	VmqTimer *dial_timer;
	unsigned  backoff_ms;
	unsigned  n_silent_dials; /* since the last sign of life */
	bool      address_taken;  /* another node answered there */
	bool      dial_failed;    /* the last dial did not lead to a link, */
	bool      dial_refused;   /* because the connection was refused */
	bool      warned_one_way; /* it was logged that the peer cannot be dialled */

	/* Of peer_claims.c and peer_moves.c. */
	ClaimsPeer *claims;
	bool        can_move; /* sessions move between this node and the peer */
	bool        is_stopping; /* it has said so: it takes no sessions */
	bool        sends_none;  /* this node stops, and no session comes from the peer any more */
	int64_t     answered_ms; /* when it last said whether any does; 0: it was not asked */

	/* Links that the peer dialled (peer_receive.c). */
	GPtrArray *accepted;          /* of Link, the oldest first; only that one is read */
	VmqTimer  *oldest_timer;      /* runs while others wait for the end of the oldest */
	bool       is_probing;        /* the oldest was sent a Ping, to see whether it is alive */
	bool       retained_received; /* the peer has once sent all its retained messages */
	uint64_t   received_process;  /* the process that sent the last messages */
	uint64_t   received_number;   /* the number of the last message */
	unsigned   n_unacknowledged;  /* that came after `ack_number` was chosen */
	uint64_t   owed_number;       /* see peer_is_settled(); 0: it is acknowledged */
	uint64_t   ack_number;        /* the one to acknowledge next, */
	uint64_t   ack_mark;          /* when this is safe: see vmq_journal_mark() */
	bool       ack_waits;         /* these two are valid */
	bool       oldest_waits;      /* for the acknowledgement that a link begins with */
	bool       is_taking;         /* sessions have not written all messages yet (moves.h) */
	uint64_t   taken_number;      /* of the last of these; 0: of another process, */
	uint64_t   taking_number;     /* and of the last one that they will have written next */
	size_t     taking_bytes;      /* the size of all of them */
	GQueue     awaited;           /* see peer_when_received() */
	VmqTimer  *ack_timer;
	bool       is_skipping; /* numbered messages of the oldest link, as the journal was full */
	size_t     skipped_bytes; /* the room that the first of them needs */
	VmqTimer  *room_timer;  /* runs meanwhile */

	/* Backlogs in both directions (peer_pace.c). */
	Pace         pace;
	FramePortion portion;       /* what is left of it */
	int64_t      progress_ms;   /* when the peer was last known to keep up with the spool */
	bool         wants_portion; /* the peer has paused, over its oldest link */
	int64_t      catch_up_ms;   /* when it first did so for this backlog */
	VmqTimer    *portion_timer;

	/* The peer's interest (peer_filters.c). */
	GHashTable *filters;    /* as the peer wrote them */
	GQueue      by_list;    /* the same, in the order of the lists that named them last */
	uint64_t    list;       /* the number of the last list, */
	uint64_t    whole_list; /* and of the last one whose end has come */
	GHashTable *grants;     /* plain filter, without a share -> how often it is in `filters` */
	size_t      filter_bytes;    /* memory that these take, roughly */
	bool        gets_everything; /* instead of its filters, which take too much memory */
	bool        is_guessed;      /* the same, as they are from an earlier process */
	uint64_t    n_new_filters;   /* that have come since the link last paused */
	VmqTimer   *filter_timer;

	/* Shared groups (peer_groups.c). */
	GHashTable *groups;          /* name -> VmqMembers: those on the peer's node */
	bool        groups_received; /* the peer has told all of them once */
	bool        knows_groups;    /* it has this capability */
	uint64_t    first_unmoved;   /* see peer_move_messages(); the number of a message */

	/* Messages for the peer (peer_send.c). */
	VmqAddr       sink;           /* none: the peer is gone, and nothing is kept for it */
	bool          is_kept;        /* the journal of this node has the sink */
	bool          is_restored;    /* it had it already when this node was started */
	Spool        *spool;          /* those that cannot be sent yet, or are not acknowledged */
	uint64_t      first_number;   /* theirs are higher than all before a restart */
	uint64_t      sent_process;   /* the process that gets them; 0: a VibeMQ node */
	bool          is_resumed;     /* the peer has told which of them it has already */
	VmqThrottle  *throttle;       /* by the bytes that its link has not sent */
	VmqThrottle  *spool_throttle; /* by the messages in the spool */
	GByteArray   *frame;          /* the last frame that was made */
	RetainedPush *push;           /* of retained messages that the peer lacks; NULL: none */
	VmqTimer     *push_timer;
	uint64_t      n_dropped;   /* since the log last said that it takes messages again */
	int64_t       drop_ms;     /* when the last one was */
	bool          needs_early; /* it gets its messages from early.c */
	bool          was_ready;   /* to leave that, at the last call of peer_leave_early() */
	bool          seems_ended; /* it has refused connections since its last link */
};

static inline void
peer_tell(Peer *peer, PeerEvent event)
{
	observers_tell(peer->cluster->observers, peer, event);
}

/* ---- peer.c ---- */

void peer_drop_dialled(Peer *peer, VmqLogLevel level, const char *why);

/* The level at which the loss of the peer is logged: a warning, unless it said goodbye. */
VmqLogLevel peer_loss_level(const Peer *peer);

/* ---- peer_map.c ---- */

void peer_list(Peer *peer, const DirectoryEntry *entry); /* also when that has changed */
void peer_retire(Peer *peer);                            /* it is freed next */

/* Whether the other end of a link is the process that writes the peer's journal. */
bool peer_is_writer(const Peer *peer, const Link *link);

/* The frame VERSION: over a new link, over all links, and from the peer. */
void peer_send_version(const Peer *peer, Link *link);
void peer_tell_version(const Peer *peer);
void peer_take_version(const Peer *peer, Link *link, uint64_t version);

/* ---- peer_forward.c ---- */

bool peer_take_forward(const Peer *sender, VmqBytes payload); /* false: it is no MOVE_FORWARD */

/* ---- peer_names.c ---- */

/* The key for a name that the peer has sent. These functions change nothing if the peer knows keys. */
const char *peer_to_key(const Peer *peer, const char *name);

/* If they replace the payload, they return the message that has the new one; else NULL. */
VmqMsg *peer_translate_sent(const Peer *peer, FramePublish *publish);
VmqMsg *peer_translate_received(const Peer *peer, VmqBytes topic, VmqBytes *payload);

/* A restored peer that was known by its name is this journal. It keeps its messages and their numbers. */
void  peer_give_key(Peer *peer, uint64_t journal);
Peer *peer_find_former(const Cluster *cluster, const char *key); /* by that name; NULL: none */

/* ---- peer_receive.c ---- */

void peer_receive_init(Peer *peer);
void peer_receive_clear(Peer *peer);

/* Closes the links that the peer dialled and that would be refused now (protection.h). */
void peer_close_refused(Peer *peer);

/* Acknowledges received messages, if the process that sent them still runs. */
void peer_send_ack(Peer *peer);

/* The dialled link is up. The last acknowledgement may have been lost with the former one. */
void peer_repeat_ack(Peer *peer);

/* Calls func(data) when this node will not get the message with this number again. */
void peer_when_received(Peer *peer, uint64_t number, VmqInvokeFunc func, void *data);

/* Sets all that a Publish says, but for the origin and the group. */
void peer_read_draft(const Frame *frame, const Trailer *trailer, VmqDraft *draft);

/* Publishes a message that has come over this link. */
void peer_receive(Peer *peer, Link *link, const Frame *frame);

/* ---- peer_send.c ---- */

void peer_send_init(Peer *peer);
void peer_send_clear(Peer *peer);

/* Subscribes the peer to its filters, and to every retained message. `link` may be NULL. */
void peer_open_sink(Peer *peer, const Link *link);

/* The journal notes which processes of the peer this node has talked to, and received_number. */
void peer_write_note(const Peer *peer, bool is_optional);

void peer_set_full(Peer *peer, bool is_full);

/* Closes the sink and empties the spool if the peer has left, or has been away for too long. */
void peer_check_lost(Peer *peer);

/* Nothing waits for a peer that has stopped and has left nothing behind, until it is started again. */
void peer_check_left(Peer *peer);

/*
 * The dialled link is up, and the peer has processed the messages up to `number`; the others are
 * sent again. If the peer's process is another one than before, those that had been sent are
 * dropped.
 */
void peer_resume(Peer *peer, uint64_t number);

/* An acknowledgement during normal operation; it comes over a link that the peer dialled. */
void peer_take_ack(Peer *peer, const Link *link, uint64_t number);

/* Sends messages from the spool until the link has enough; called again when that has drained. */
void peer_send_spool(Peer *peer);

/*
 * Begins to send retained messages. `sums` is a RETAINED_SUMS frame of the peer: only those parts
 * are sent whose checksums differ. NULL sends all. Ignored while an earlier push is under way, as
 * the peer sends its checksums again later.
 */
void peer_start_push(Peer *peer, const Frame *sums);
void peer_continue_push(Peer *peer); /* the link has drained */
void peer_stop_push(Peer *peer);

/* Whether the peer has all messages that were published for it, as far as it acknowledges them. */
bool peer_has_everything(const Peer *peer);

/* The Publish for a message, without a number. Both point into it. */
void peer_describe(const Cluster *cluster, const VmqMsg *msg, FramePublish *publish,
                   Trailer *trailer);

/* Sends a message now, or when the link allows it. */
void peer_send(Peer *peer, VmqMsg *msg);

/* ---- peer_pace.c ---- */

void peer_pace_init(Peer *peer);
void peer_pace_clear(Peer *peer);

/* The dialled link may take messages now. If some were kept, the peer is asked how many it wants. */
void peer_pace_resume(Peer *peer);

/* The same before a new message, if the peer has not acknowledged many others for stuck_timeout. */
void peer_pace_check(Peer *peer);

bool peer_pace_allows(const Peer *peer);

void peer_pace_count(Peer *peer, size_t bytes); /* a message of the spool was sent */
void peer_pace_end(Peer *peer);                 /* the dialled link has ended */

/* The frames PORTION, over the dialled link, and PAUSED, over the oldest one that the peer dialled. */
void peer_take_portion(Peer *peer, FramePortion portion);
void peer_take_pause(Peer *peer, bool is_first);

/* ---- peer_filters.c ---- */

void peer_filters_init(Peer *peer);
void peer_filters_clear(Peer *peer);

void peer_add_filter(Peer *peer, const char *filter);
bool peer_has_filters(const Peer *peer);

/* Subscribes the sink, which was just opened, to all filters. */
void peer_subscribe(const Peer *peer);

/* A SUBSCRIPTION_SYNC or SUBSCRIPTION_UPDATE frame. When many have come, the link pauses for a turn. */
void peer_take_filters(Peer *peer, Link *link, const Frame *frame);

/* What the peer may want must not push out of its spool what it is known to want. */
void peer_limit_guess(Peer *peer);

/* The peer has sent all its filters since the last SUBSCRIPTION_SYNC. */
void peer_take_end_of_filters(Peer *peer);

/* ---- peer_groups.c ---- */

void peer_groups_init(Peer *peer);
void peer_groups_clear(Peer *peer);

/* The peer had members of this group when this node ended. Until it is heard, they are away. */
void peer_restore_group(Peer *peer, const char *name);

/* A GROUPS frame: the members of shared groups on the peer's node. */
void peer_take_groups(Peer *peer, const Frame *frame);

/* The peer's sink was opened, or its link has come up or has broken. */
void peer_join_groups(Peer *peer);

/* No message for a group is sent to the peer any more, until it tells of its groups again. */
void peer_forget_groups(Peer *peer);

/* Tells the peer about all groups of this node. */
void peer_send_groups(Peer *peer);

/* The broker has chosen the peer for a message to the group with this number. */
void peer_send_to_group(Peer *peer, const VmqMsg *msg, uint32_t number);

/* Publishes a message that the peer has sent for one member of a group, or returns it. */
VmqReason peer_publish_to_group(Peer *peer, VmqDraft *draft);

/*
 * The peer has probably ended. Messages with QoS 1 for shared groups go to other members, but stay
 * in the spool, too, as the peer may return.
 */
void peer_move_messages(Peer *peer);

/*
 * Drops the messages in the spool that have been sent, or all. Those for shared groups go to other
 * members.
 */
void peer_drop_messages(Peer *peer, bool only_sent);
