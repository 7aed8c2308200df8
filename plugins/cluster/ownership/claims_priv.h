/* SPDX-License-Identifier: Apache-2.0 */
/*
 * claims_priv.h - the inside of claims.h
 *
 * claims.c has the claims of this node, and decides when a client may connect. claims_peer.c exchanges
 * claims and answers with the peers, claims_late.c ends the waits that take too long, and claims_tacit.c
 * knows which claims need not be sent.
 *
 * A claim *is settled* when nobody has to be waited for: all peers have answered, and what they had of
 * the client has ended or come. A newer claim that replaces this one waits for that, too: otherwise the
 * session of a client that moves on at once would arrive after the client has left. So a claim
 * lives until it is settled and its connection has ended.
 */
#pragma once

#include "ownership/claims.h"
#include "ownership/lookups.h"

typedef struct {
	const char *client_id, *mount; /* "": no mount point */
} ClaimKey;

/* What a claim that is not settled waits for. */
typedef enum {
	WAIT_ANSWERS, /* of peers that are not silent */
	WAIT_SILENT,  /* the answer of a silent peer that may have the session */
	WAIT_CLOSERS, /* the end of `closers` */
	WAIT_N_STAGES,
} WaitStage;

/* A claim that is not settled yet. */
typedef struct {
	WaitStage stage;
	GList    *place; /* in the queue of that stage */
	int64_t   begin_ms;
	int64_t due_ms;     /* the end of the wait, without what was postponed */
	GList  *early;      /* the place in the queue `early`; NULL: none */
	int64_t early_ms;   /* then the client is let in, though the claim is not settled */
	GSList *closers; /* ids of peers that still have something of the client, perhaps the session */
	const ClaimsPeer *receiver; /* this node is sending it the session; NULL: none */
	bool    asks_again; /* all peers, as the session was on its way between two of them */
	bool    is_doubted; /* the same, unless a peer is given up: see claims_doubt_answers() */
	bool     is_unsafe;  /* a journal can still lose the end of the session */
	VmqStamp cleaned; /* the last Clean Start of the client that a journal has missed; 0: none */
	GSList *arrived; /* ids of those whose session has come */
	GQueue  parked;  /* of Claim: those of other users, which begin when this one is settled */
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

typedef enum {
	CLAIM_FRESH,
	CLAIM_PARKED,    /* behind that of another user, or in the queue `resumed` */
	CLAIM_OUTRANKED, /* in that queue: the other user has a session here */
	CLAIM_BEGUN,
} ClaimStep;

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
	VmqStamp         granted;     /* see claim_get_stamp(); before, claim_set_last_stamp() */
	bool             clean_start, had_older;
	bool             has_session; /* it was here before this claim, */
	bool             may_leave;   /* but a peer may be getting it */
	bool             is_unchecked; /* see claim_set_unchecked() */
	bool        was_granted;
	bool             is_tacit;
	bool        is_replaced; /* by a newer one */
	bool        has_older;   /* it has replaced a claim of this node that is still there */
	bool        has_ended;   /* the connection */
	uint8_t     step;        /* ClaimStep */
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

	bool        is_listed;
	GHashTable *absent; /* see claims_peer_set_absent() */
	GHashTable *cleans; /* client, mount point and user -> VmqStamp; NULL: none */
	int64_t     recount_ms;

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
	uint64_t doubted; /* claims_precede_marks() has dealt with the claims up to this number */

	/* For claims_tacit.c. */
	int64_t  promised_ms;    /* until then it lets nobody in without the answer of this node */
	uint64_t tacit_after;    /* it is not sent tacit claims with higher numbers */
	uint64_t n_passed;       /* clients that were let in here without its last answer, */
	uint64_t their_n_passed; /* and there without that of this node */

	/* Claims of the peer. */
	uint64_t   their_series;
	uint64_t   received; /* up to this number they can be answered */
	Lookups    lookups;  /* for later ones */
	uint64_t   last;     /* the number of the last claim */
	bool       needs_answer;
	GPtrArray *answers; /* of Answer, besides that number */
	GPtrArray *closed;  /* of Answer; they follow the wills of these connections */
	guint      n_due;   /* so many of them follow the messages before `due_after` */
	uint64_t   due_after;
};

struct Claims {
	ClaimsConfig        config;
	const ClaimsEvents *events;
	void               *data;
	GHashTable         *table;     /* a set of Claim: the latest one here of each client */
	GHashTable         *unsettled; /* number -> Claim */
	GHashTable         *heirs;     /* Heir -> Claim; those of peers */
	Claim              *first, *last;
	GQueue              queues[WAIT_N_STAGES]; /* of Claim; the first must be granted first */
	GQueue              early; /* of Claim: those of clients that need no session; with a map, all */
	GQueue              resumed;          /* of Claim: see claims_take_resumed() */
	uint64_t            n_claims;         /* ever: the last number */
	uint64_t            n_series;         /* likewise */
	VmqStamp            last_stamp;       /* of any node */
	GPtrArray          *peers;
	unsigned            n_peers; /* ever: the last id */
	int64_t             postponed_ms; /* see claims_postpone() */
	VmqStamp            sole_after;   /* sessions that were connected later exist only here, */
	uint64_t            doubted_until; /* which claims up to this number do not show */
};

static inline bool
claim_is_answered(const Claim *claim, const ClaimsPeer *peer)
{
	return claim->number <= peer->answered ||
	       (claim->is_tacit && claim->number > peer->tacit_after);
}

static inline bool
claims_peer_is_awaited(const ClaimsPeer *peer)
{
	return peer->is_listed || ((peer->is_connected || peer->is_returning) && !peer->is_late);
}

/* Only clients whose session it may have wait for it. */
static inline bool
claims_peer_is_silent(const ClaimsPeer *peer)
{
	return peer->is_listed && (peer->is_slow || peer->absent != NULL);
}

/* Whether the client would get a second session if it were let in before its own has come. */
static inline bool
claim_needs_session(const Claim *claim)
{
	return !claim->clean_start && (!claim->has_session || claim->may_leave) &&
	       claim->wait->arrived == NULL;
}

/* The peer has still something of the client. */
static inline bool
claim_has_closer(const Claim *claim, const ClaimsPeer *peer)
{
	return claim->wait != NULL &&
	       g_slist_find(claim->wait->closers, GUINT_TO_POINTER(peer->id)) != NULL;
}

/* ---- claims.c ---- */

Claim *claims_find(const Claims *claims, VmqBytes client_id, VmqBytes mount);

/* Later claims of this node are higher. Whoever sends absurd stamps must not exhaust them. */
void claims_note_stamp(Claims *claims, VmqStamp stamp);

/* Lets the clients in whose claims all peers have answered, except late ones. */
void claims_settle(Claims *claims);

/* Nobody has to be waited for any more, or nobody has answered in time. */
void claim_settle(Claim *claim);

/* Takes it from the queue `early`, and lets the client in if only answers are missing that it does not need. */
void claim_let_in_early(Claim *claim);

/* The claim waits for answers again, before all others. The caller must call claims_settle(). */
void claim_wait_anew(Claim *claim);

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

/* ---- claims_late.c ---- */

/* A listed peer without whose answer the client must not be let in; NULL: none. */
const ClaimsPeer *claim_find_missing(const Claim *claim);

/* Before on_granted(): calls on_unanswered() or on_outdated(), if necessary. */
void claim_end_old_sessions(const Claim *claim);

/* The last Clean Start of this client that a peer has missed; 0: none. `username` may be empty. */
VmqStamp claims_find_clean(const Claims *claims, VmqBytes client_id, VmqBytes mount,
                           VmqBytes username);

/* Which peers are silent, or what they may have, has changed. The caller must call claims_settle(). */
void claims_review_silent(Claims *claims);

/* When claims_check() has something to do next; INT64_MAX: never. */
int64_t claims_get_due_ms(Claims *claims);

/* ---- claims_tacit.c ---- */

/* `older`: the last claim of the client here; NULL: none. */
bool claim_may_be_tacit(const Claim *claim, const Claim *older, int64_t now_ms);

/* Its client is let in, perhaps without all answers. */
void claim_note_gaps(const Claim *claim);

/* Any client may have a second session now. */
void claims_doubt_sessions(Claims *claims);

/* False: the peer is promised nothing. */
bool claims_make_promise(const ClaimsPeer *peer, int64_t now_ms, FrameClaimAnswer *promise);

/* It has come with the answers up to this number, which have not settled anything yet. */
void claims_take_promise(ClaimsPeer *peer, const FrameClaimAnswer *promise, uint64_t answered);

/* The links with the peer have changed. */
void claims_forget_promise(ClaimsPeer *peer);

/* ---- claims_peer.c ---- */

/* Tells the peers that wait for a claim that it is over, or gives them the session. */
void claims_tell_heirs(const Claim *claim);
