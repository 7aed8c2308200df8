/* SPDX-License-Identifier: Apache-2.0 */
/*
 * claims.h - one connection of each client in the whole cluster
 *
 * A node *claims* a client that connects to it: it tells all peers, and lets the client in when they
 * have answered. A peer that has an older connection of the client closes it first.
 *
 * A claim is *under way* to a peer until the peer has answered it. If both nodes have a claim of the
 * same client, and the older one is still under way, then neither node knew of the other: the higher
 * stamp wins, on both. In all other cases the newcomer wins. So a clock that ran ahead shuts no
 * client out.
 *
 * Two user names may use the same client identifier. Then the one that has a session wins, or else the one
 * that was connected before. A peer that was not there in time may have the session. When it returns, the
 * other client is closed, and what it has begun meanwhile ends.
 *
 * A client may go on to a third node before the second one has its session. So a claim that a newer one
 * has replaced still waits for the session, and passes it on.
 *
 * After a link was down, answers may be lost. A new *series* of claims begins then, with those about
 * which this node does not know enough, and answers to older series are ignored.
 *
 * A peer of the cluster map is *listed*. A client whose session may be there is never let in without
 * its answer, but refused when the time is over. Other clients do not wait for it when it is *silent*.
 * A client that returns to its session is often let in without asking listed peers: see claims_tacit.c.
 *
 * Pure:    no loop, no sockets; the caller passes the time and the frames.
 * Memory:  a claim lives as long as the connection of its client.
 */
#pragma once

#include "link/frame.h"

#include <vibemq/hooks.h>
#include <vibemq/move.h>

typedef struct Claims     Claims;
typedef struct Claim      Claim;
typedef struct ClaimsPeer ClaimsPeer;

/* A client of a peer that may have a session here. */
typedef struct {
	uint64_t    batch;                        /* for claims_looked_up() */
	uint64_t    number;                       /* of the claim */
	const char *client_id, *mount, *username; /* of the last two, NULL: none */
	bool        is_clean;                     /* the session does not move, but ends, */
	VmqStamp    stamp; /* unless it was used since then; 0: in any case. See also CLAIMS_NEWER. */
	bool        is_repeated; /* the peer may know that there was something of the client */
	bool        is_over; /* a newer claim has replaced it: only a move that has begun matters */
} ClaimsLookup;

typedef enum {
	CLAIMS_REFUSED_REPLACED,   /* the client has connected again since */
	CLAIMS_REFUSED_OTHER_USER, /* another user has connected with its client identifier */
	CLAIMS_REFUSED_BUSY,       /* it has a session, but that cannot come now */
} ClaimsRefusal;

/*
 * `data` is the pointer given to claims_new(). The functions must not call those below, but
 * on_look_up() may call claims_looked_up().
 */
typedef struct {
	/* The client may connect. `had_older`: a peer has closed an older connection of it. */
	void (*on_granted)(const Claim *claim, bool had_older, void *data);

	/* The client must not connect. `node` has the other connection or the session; NULL: this one. */
	void (*on_refused)(const Claim *claim, const char *node, ClaimsRefusal why, void *data);

	/* The connection of a granted client must be closed. `flags` are VmqTakeoverFlags. */
	void (*on_taken_over)(Claim *claim, const char *node, unsigned flags, void *data);

	/*
	 * Its session must end: the client was let in, and has gone since, but another user has a
	 * session at a peer that was not there.
	 */
	void (*on_left_over)(const VmqSessionOwner *owner, void *data);

	/* Clients are let in although this peer has not answered in time: `all`, or those that need no session. */
	void (*on_late)(const char *node, bool all, void *data);

	/*
	 * A client with Clean Start is about to be let in, and this listed peer may still have its old
	 * session. That must end unless it was used after `stamp`. `peer` is as in ClaimsPeerOps.
	 * Returns whether the peer will be told.
	 */
	bool (*on_unanswered)(void *peer, const VmqSessionOwner *owner, VmqStamp stamp, void *data);

	/*
	 * A client is about to be let in, whose claim has overtaken such news. Its session here must end
	 * first, unless it was used after `stamp`.
	 */
	void (*on_outdated)(const VmqSessionOwner *owner, VmqStamp stamp, void *data);

	/*
	 * If a peer can take sessions: it wants that of this client, which is not connected here.
	 * `peer` is as in ClaimsPeerOps. To be answered with claims_looked_up().
	 */
	void (*on_look_up)(void *peer, const ClaimsLookup *lookup, void *data);
} ClaimsEvents;

/* How a peer is reached. `peer` is the pointer given to claims_peer_new(). */
typedef struct {
	void (*send)(void *peer, const GByteArray *frames);
	bool (*has_room)(void *peer); /* for more claims, although some are not answered yet */

	/* Whether the messages for the peer are on their way to it, as spool_has_sent() says. */
	bool (*has_messages)(void *peer, uint64_t *end);
} ClaimsPeerOps;

typedef struct {
	const char *node_id; /* must stay valid, as must the events */
	uint64_t    first_number; /* of claims; higher than all before a restart */
	unsigned    timeout_ms;
	unsigned    patience_ms; /* the same for a client that needs no session, or has it here */
	bool        has_map;     /* there may be listed peers */
} ClaimsConfig;

Claims *claims_new(const ClaimsConfig *config, const ClaimsEvents *events, void *data);
void    claims_free(Claims *claims); /* accepts NULL; frees its peers. All claims have ended. */
void   *claims_get_data(const Claims *claims);

/* ---- clients of this node ---- */

/*
 * Copies the strings. `mount` and `username` may be NULL. `has_session`: as in VmqClaim. Any thread.
 */
Claim *claim_new(Claims *claims, const char *client_id, const char *mount, const char *username,
                 bool clean_start, bool has_session, VmqTicket ticket);

/* Before claim_begin(). Nobody has checked the user name, so a claim with another one replaces this. */
void claim_set_unchecked(Claim *claim, bool is_unchecked);

/* Before claim_begin(). The session was here, but may be about to leave. */
void claim_doubt_session(Claim *claim);

/* Before claim_begin(): VmqClaim.last_stamp. */
void claim_set_last_stamp(Claim *claim, VmqStamp stamp);

/* Whether the client was let in without asking anybody. */
bool claim_is_tacit(const Claim *claim);

/* When the client was let in: above all stamps that this node knew. Any thread, after on_granted(). */
VmqStamp claim_get_stamp(const Claim *claim);

VmqTicket   claim_get_ticket(const Claim *claim);
const char *claim_get_client_id(const Claim *claim);
const char *claim_get_mount(const Claim *claim); /* "": none */
Claims     *claim_get_claims(const Claim *claim);

/* A number for VmqClaim.get_left, which claims.c does not use. It may be read and set by any thread. */
_Atomic uint64_t *claim_get_left(Claim *claim);

/* Whether this node has a claim of the client, perhaps one that a newer one waits for. */
bool claims_has_client(const Claims *claims, const char *client_id, const char *mount);

/*
 * The client has connected, and waits. `wall_us` is the time since 1970. Returns false if the claim is
 * *parked*: another user was just refused the identifier here, and it is not known yet whether a
 * session of that user comes.
 */
bool claim_begin(Claim *claim, int64_t now_ms, int64_t wall_us);

/* A claim that was parked, and for which claim_begin() must be called again now; NULL: none. */
Claim *claims_take_resumed(Claims *claims);

/* Its connection has ended, and a will that was due is published. Frees the claim. */
void claim_end(Claim *claim);

/* ---- peers ---- */

ClaimsPeer *claims_peer_new(Claims *claims, const char *name, const ClaimsPeerOps *ops, void *peer);
void        claims_peer_free(ClaimsPeer *peer); /* accepts NULL */

/* From now on until claims_peer_free(), which asks the others again: its sessions went to them. */
void claims_peer_list(ClaimsPeer *peer);

/*
 * The listed peer is absent, and has sessions of these clients at most: a set of "client id\nmount".
 * NULL: that is not known. Takes a reference, until the next call, or until the peer is connected or sends a frame.
 */
void claims_peer_set_absent(ClaimsPeer *peer, GHashTable *ids);

/*
 * The Clean Starts that the peer has missed are remembered from on_unanswered() until it has got them: later
 * claims of these clients may reach it first. After a restart they are noted again.
 */
void claims_peer_note_clean(ClaimsPeer *peer, const VmqSessionOwner *owner, VmqStamp stamp);
void claims_peer_forget_cleans(ClaimsPeer *peer);

/* True once a second while there are any: the caller forgets them, and notes those that the peer still lacks. */
bool claims_peer_must_recount(ClaimsPeer *peer, int64_t now_ms);

/*
 * There are links both ways, and the peer knows claims. To be called again when one of them was
 * replaced, as answers may have been lost with it. `can_move`: sessions move between this node and the
 * peer.
 */
void claims_peer_connect(ClaimsPeer *peer, bool can_move);

/* `returns`: the peer runs, and will soon have links again. New clients wait for that, too. */
void claims_peer_disconnect(ClaimsPeer *peer, bool returns);

/*
 * Takes a frame of type CLAIMS or CLAIM_ANSWERS that was sent by the peer. If the peer is not
 * authentic, anybody can have sent it, and it ends no session. `can_move` is as for
 * claims_peer_connect(), which may come later: the peer may know first that there are links both ways.
 */
void claims_receive(ClaimsPeer *peer, bool is_authentic, bool can_move, const Frame *frame);

typedef enum {
	CLAIMS_NO_SESSION,
	CLAIMS_SESSION_ENDED,
	CLAIMS_END_UNSAFE,    /* it has ended, but a crash would bring it back */
	CLAIMS_SESSION_MOVES, /* the peer is sent the session */
	CLAIMS_SESSION_STAYS, /* it cannot be sent now */
	CLAIMS_OTHER_USER,
	CLAIMS_ASK_AGAIN, /* the session was on its way to another node, which has it now */
	CLAIMS_NEWER,     /* Clean Start leaves a session that was used at ClaimsLookup.stamp */
	CLAIMS_SESSION_ARRIVED, /* on the new node: the session of its client has come from the peer */
} ClaimsResult;

void claims_looked_up(ClaimsPeer *peer, const ClaimsLookup *lookup, ClaimsResult result);

/*
 * The session of a client is on its way from this node to the peer, which may have said before that it has
 * none. If the client is waiting here, it waits until that has ended. Then all nodes are asked again.
 */
void claims_session_leaves(ClaimsPeer *peer, const char *client_id, const char *mount);
void claims_session_has_left(ClaimsPeer *peer, const char *client_id, const char *mount);

/*
 * The links with the peer have changed before its last answer to some claims; with NULL, to any claim. It may have
 * given sessions to a node that has answered before, and forgotten them. So these claims are sent to all peers once
 * more before their clients are let in.
 */
void claims_doubt_answers(Claims *claims, const ClaimsPeer *peer);

/*
 * This node is about to set its marks for a session that leaves the peer. The peer forgets the session then, so
 * claims that follow the marks are doubted.
 */
void claims_precede_marks(ClaimsPeer *peer);

/* ---- to be called by a timer ---- */

/* Sends what is due: once per turn. Returns true if some is left for a later call. */
bool claims_send(Claims *claims, int64_t now_ms);

/*
 * For `ms` milliseconds this node could let nobody in. That time does not count for clients that wait for
 * their session.
 */
void claims_postpone(Claims *claims, int64_t ms);

/* Ends the waits that are too long. Returns when it must be called next; INT64_MAX: never. */
int64_t claims_check(Claims *claims, int64_t now_ms);
