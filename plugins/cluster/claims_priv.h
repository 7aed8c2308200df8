/* SPDX-License-Identifier: Apache-2.0 */
/*
 * claims_priv.h - the inside of claims.h
 *
 * claims.c has the claims of this node, and decides when a client may connect. claims_peer.c exchanges
 * claims and answers with the peers.
 *
 * A claim *is settled* when nobody has to be waited for: all peers have answered, and what they had of
 * the client has ended or come. A newer claim that replaces this one waits for that, too: otherwise the
 * session of a client that moves on at once would arrive after the client has left. So a claim
 * lives until it is settled and its connection has ended.
 */
#pragma once

#include "claims.h"
#include "lookups.h"

typedef struct {
	const char *client_id, *mount; /* "": no mount point */
} ClaimKey;

/* A claim that is not settled yet. */
typedef struct {
	GList  *place;      /* in the queue `waiting` or `closing` */
	bool    is_closing; /* all peers have answered, and it waits for the end of `closers` */
	int64_t due_ms;     /* the end of the wait, without what was postponed */
	GList  *early;      /* the place in the queue `early`; NULL: none */
	int64_t early_ms;   /* then the client is let in, though the claim is not settled */
	GSList *closers; /* ids of peers that still have something of the client, perhaps the session */
	const ClaimsPeer *receiver; /* this node is sending it the session; NULL: none */
	bool    asks_again; /* all peers, as the session was on its way between two of them */
	bool    is_doubted; /* the same, unless a peer is given up: see claims_doubt_answers() */
	GSList *arrived; /* ids of those whose session has come */
} Wait;

/*
 * A newer claim of the same client, which waits until the older one is settled. The first in the list has
 * replaced the older one.
 */
typedef struct Heir Heir;
struct Heir {
	Claim   *here;     /* it is one of this node; NULL: of a peer */
	unsigned peer;     /* its id */
	uint64_t number;   /* of its claim */
	bool     is_other_user;
	char    *username; /* if so; NULL: none */
	bool     may_move; /* it gets the session, */
	bool     is_clean; /* or it ends */
	Heir    *next;
};

/* There is one for each client of this node, so its size matters. */
struct Claim {
	ClaimKey    key; /* the first member, as the table is a set of these */
	Claims     *claims;
	const char *username; /* NULL: none */
	VmqTicket   ticket;
	uint64_t    number;
	VmqStamp    stamp;
	Claim      *prev, *next; /* in the order of their numbers */
	Wait       *wait;        /* NULL: it is settled */
	Heir       *heir;        /* NULL: none */
	_Atomic uint64_t left;        /* see claim_get_left() */
	bool             clean_start, had_older;
	bool             has_session; /* it was here before this claim */
	bool        was_granted;
	bool        is_replaced; /* by a newer one */
	bool        has_older;   /* it has replaced a claim of this node that is still there */
	bool        has_ended;   /* the connection */
	char        text[];      /* for `key.client_id` and `username` */
};

typedef struct {
	FrameClaimAnswer answer;
	char             client_id[];
} Answer;

struct ClaimsPeer {
	Claims  *claims;
	char    *name;
	unsigned id;
	bool     is_connected, is_returning, is_authentic, can_move;

	const ClaimsPeerOps *ops;
	void                *data;

	/* Claims of this node. */
	Claim   *next;     /* the next one to send; NULL: all are sent */
	uint64_t series;   /* another one since each change of a link, when answers may be lost */
	uint64_t sent;     /* the last number that it was sent, */
	uint64_t sent_now; /* and in the present series; 0: none */
	uint64_t answered; /* it knows the claims up to this number */
	bool     is_late;  /* nobody waits for it until it has answered up to `late_until` */
	uint64_t late_until;
	bool     is_slow; /* clients that need no session do not wait for it until it answers */

	/* Claims of the peer. */
	uint64_t   their_series;
	uint64_t   received; /* up to this number they can be answered */
	Lookups    lookups;  /* for later ones */
	uint64_t   last;     /* the number of the last claim */
	bool       needs_answer;
	GPtrArray *answers; /* of Answer, besides that number */
	GPtrArray *closed;  /* of Answer; they follow the wills of these connections */
};

struct Claims {
	ClaimsConfig        config;
	const ClaimsEvents *events;
	void               *data;
	GHashTable         *table;     /* a set of Claim: the latest one here of each client */
	GHashTable         *unsettled; /* number -> Claim */
	GHashTable         *heirs;     /* Heir -> Claim; those of peers */
	Claim              *first, *last;
	GQueue              waiting, closing; /* of Claim; the first must be granted first */
	GQueue              early;            /* of Claim: those of clients that need no session */
	uint64_t            n_claims;         /* ever: the last number */
	uint64_t            n_series;         /* likewise */
	VmqStamp            last_stamp;       /* of any node */
	GPtrArray          *peers;
	unsigned            n_peers; /* ever: the last id */
	int64_t             postponed_ms; /* see claims_postpone() */
};

/* ---- claims.c ---- */

Claim *claims_find(const Claims *claims, VmqBytes client_id, VmqBytes mount);

/* Later claims of this node are higher. Whoever sends absurd stamps must not exhaust them. */
void claims_note_stamp(Claims *claims, VmqStamp stamp);

/* Lets the clients in whose claims all peers have answered, except late ones. */
void claims_settle(Claims *claims);

/*
 * Another claim replaces this one; if one has done so before, the other only waits. `node` is NULL
 * if it is one of this node.
 */
void claim_replace(Claim *claim, const char *node, const Heir *heir, unsigned flags);

/* The client must not connect: another user has connected to the peer with its identifier. */
void claim_refuse(Claim *claim, const char *node);

/*
 * The claim is not settled, and the session cannot come from this node now. Refuses the client if it
 * would get a new session instead, and so lose messages. Returns whether it did.
 */
bool claim_refuse_for_now(Claim *claim, const char *node);

/* The peer still has something of the client; that has ended, or the session has come from there. */
void claim_add_closer(Claim *claim, unsigned peer);
void claim_remove_closer(Claim *claim, unsigned peer, bool has_arrived);

/* ---- claims_peer.c ---- */

/* Tells the peers that wait for a claim that it is over, or gives them the session. */
void claims_tell_heirs(const Claim *claim);
