/* SPDX-License-Identifier: Apache-2.0 */
/*
 * session_priv.h - the data of a session, for the files that implement session.h
 *
 * ARCHITECTURE.md, "Inside a session", says which file has which job.
 */
#pragma once

#include "core/memory/reserve.h"
#include "core/plugins/access.h"
#include "core/watch/denial_stats.h"
#include "group/scheduler.h"
#include "journal/image.h"
#include "journal/waits.h"
#include "queue/queue.h"
#include "queue/records.h"
#include "route/capacity.h"
#include "route/matches.h"
#include "run/agenda.h"
#include "run/slots.h"
#include "run/timer.h"
#include "session/kind.h"
#include "session/received.h"
#include "session/retained/retained_scan.h"
#include "session/rights/consent.h"
#include "session/session.h"
#include "session/window.h"

#include <stdatomic.h>
#include <vibemq/move.h>

/* A session that moves to another node, or has come from one. */
typedef struct {
	const VmqMoveOps *ops;
	void             *data;
	VmqStamp          arrived; /* when the move has made the session here; 0: unknown */
} SessionMove;

/* Which messages a session takes from another one of its client. This only ever rises. */
typedef enum {
	MERGE_NONE, /* there was no other one */
	MERGE_ALL,
	MERGE_SUBSCRIBED, /* those that match its filters: it may lack some that the other one had */
} SessionMerge;

/* What has to come before any message for a connected client. There can be several at a time. */
typedef enum {
	HOLD_NONE = 0,
	HOLD_CONNACK = 1, /* it waits for the journal */
	HOLD_SUBACK = 2,  /* it waits for other nodes */
	HOLD_CONSENT = 4, /* a round of the rights service, or a suspended subscription */
	HOLD_TENTATIVE =
		8, /* the decision on a filter for which plugins have acted: see tentative.h */
} SessionHold;

/* rights.h describes the states. */
typedef enum {
	RIGHTS_WHOLE,      /* the client may read all that its subscriptions match */
	RIGHTS_UNREVIEWED, /* the session waits for the worker's task */
	RIGHTS_IN_REVIEW,
	RIGHTS_PARTIAL,
	RIGHTS_REVOKED, /* its user cannot log in any more */
} RightsState;

typedef struct {
	uint16_t epoch;               /* to which `state` belongs */
	uint8_t  state;               /* RightsState */
	bool     has_left_groups : 1; /* the router lacks some of its shared subscriptions */
	bool     was_narrow      : 1; /* a group has been told that it may not read everything */
	bool     is_provisional  : 1; /* the next connection may have other rights */
	bool     has_left_denied : 1; /* in `epoch`, a filter that it may not read all of */
	bool     reads_anyway    : 1; /* a message was allowed, although all filters are denied */
	bool     keeps_will      : 1; /* with RIGHTS_REVOKED: only its credential has changed */
} Rights;

/* Of the present connection of a member. Only failure.c changes it. */
typedef struct {
	Timer    tick;
	uint64_t n_narrowed; /* messages that are still to be sent one at a time */
	uint32_t waited_ms;  /* for the job with `oldest_id` */
	uint16_t oldest_id;
	uint16_t receive_maximum; /* of the client, while `n_narrowed` is not 0 */
	bool     has_timed_out;
	bool     has_finished; /* a job */
} MemberWatch;

/* What most sessions never need. */
typedef struct {
	Session   *session;
	TurnTask   continue_scans;
	TurnTask   forget; /* see session_forget() */
	TurnTask   update_groups;
	GPtrArray *groups_to_update; /* filters of shared groups; see session_update_groups() */
	MemberCapacity *capacity;         /* if `is_member` */
	uint64_t   joined_in;        /* the unit for which the SUBACK of its newest group waits */
	TurnTask   give_back;        /* see member_give_back() */
	MemberWatch     watch;
	GroupScheduler
		*scheduler; /* NULL: it is no group queue, has not subscribed yet, or has left */
	struct GroupQueue
		*group_queue; /* private to group_queue.c; it comes and goes with `scheduler` */
	GBytes         *former_members;   /* of a group queue: see former_members.h */
	GList     *late_will; /* in late_will.c; not NULL: the journal does not have the will yet */
	Timer      will_delay;
	Consent   *consent;         /* NULL: the rights service has never had to be asked again */
	char      *last_denied;     /* the client may read no filter up to this one; may be NULL */
	struct SessionDrops *drops; /* the last messages that it did not get; NULL: none yet */
	struct Announcement *announcement; /* NULL: no event is due when its connection ends */
	struct QueueMeter   *meter;        /* see waiting.h; NULL: nobody has asked for its rates */

	struct Errand *errand; /* see errand.h */

	/* Another node has accepted these delayed messages: see delayed/quota.h. */
	bool was_moved;

	bool has_ended_jobs; /* its dead letters are those of an ended group: see limits/budget.h */

	struct Burst *burst; /* private to burst.c; NULL: the session is within its limits */

	struct Tentative *tentative; /* see tentative_list.h; NULL without HOLD_TENTATIVE */

	struct LateValues
		*late_values; /* private to last_value.c; NULL: no repetition is pending */

	int64_t wait_begins_ms; /* see consumer_sample_wait(); 0: the client was never held up */

	/* After a crash, so many of the first queued messages may have been sent without a record. */
	uint32_t n_maybe_sent;
} SessionRare;

/* The fields that each delivery reads come first, so that they share cache lines. */
struct Session {
	const SessionOutlet *outlet; /* NULL: the client is not connected */
	void                *conn;
	const VmqClient     *client; /* NULL: not connected */
	RetainedScans       *scans;  /* retained messages that are still to be sent; NULL: none */
	SessionMove         *move; /* NULL: it does not move, or no plugin goes on with that yet */
	uint32_t             n_no_local; /* filters with No Local */
	uint16_t             client_receive_maximum;
	uint16_t trusted_in; /* the epoch in which its rights are RIGHTS_WHOLE; else 0 */
	Queue                queue;
	Window               window;

	VmqAddr      addr;
	SessionOwner owner;
	const char  *listener; /* where the client was connected last, interned; NULL: not known */
	GBytes      *note;     /* of the plugin that moves it here, for the journal; NULL: none */
	uint64_t
		newest_moved; /* see is_out_of_order() in send.c; 0: no message has come in a move */
	char        *left;     /* the name of the move with which it has left; NULL: it is here */
	GTree       *filters;  /* text -> options, see session_read_filter(); NULL: none */
	size_t       filter_bytes; /* memory that the filters use, roughly */

	const SessionRare *rare; /* shared and empty until session_change_rare() */

	/* In a cluster: the stamps of its last connection, and of its Clean Start; 0: not known. */
	VmqStamp used, cleaned;
	VmqStamp unheard; /* that of the ConnectionName until its first PUBLISH; else 0 */

	VmqStamp newest_value; /* the client has no retained message with a later stamp */

	uint64_t unit;       /* session_unit() */
	uint64_t promised;   /* session_promised() */
	uint64_t left_ms;    /* when the client disconnected: see journal/steady.h */
	bool is_durable : 1; /* the journal has it until it ends, even if its expiry is 0 by now */
	bool is_known   : 1; /* the journal may have messages of shared groups for it */
	bool     has_kept_will  : 1; /* the journal has its will or announcement; not if durable */
	bool was_attached   : 1; /* to a connection of this process */
	bool is_full_logged : 1; /* a log line about the full queue was written */
	bool was_in_stall : 1; /* connected during the present stall, so messages may have passed */
	bool has_receive_maximum : 1; /* of SessionTerms */
	bool has_queued_retained : 1; /* beyond half of its limits: see enqueue_retained() */
	bool lacks_last_id       : 1; /* since a round, the journal does not know Window.last_id */
	bool is_member           : 1; /* it has had a shared subscription */
	bool has_deferred        : 1; /* messages with QoS 0: see burst.h */
	bool is_weighed_lasting  : 1; /* see session_weigh() */
	uint8_t closure             : 2; /* Closure, see limits/closing.h */
	bool has_lost_will       : 1; /* of its last connection, by a ban or a loss of rights */

	/* is_plain_qos0() in send.c tests these two with one instruction. */
	_Alignas(2) uint8_t hold; /* SessionHold */
	uint8_t has_watcher;      /* a plugin has the hook on_outcome */

	uint8_t  rule;         /* limits_find_rule(), if `rule_found_in` is up to date */
	uint8_t  merge;        /* SessionMerge */
	uint8_t  kind;         /* SessionKind */
	uint16_t qos2_maximum; /* of SessionTerms */
	uint16_t n_pins;       /* see vmq_session_pin() */
	uint32_t rule_found_in; /* 1 + Limits.n_reloads at that time */
	Rights   rights;

	uint32_t server_receive_maximum; /* sent in CONNACK */
	Received received;

	struct RateMeter *rate; /* NULL: session_measure_rate() has never found traffic */

	Will    *will;
	Timer    expiry;
	uint32_t expiry_s;

	uint32_t n_throttles;    /* receivers because of which the client is throttled */
	uint32_t n_dropped;      /* messages since the last log line about them */

	char id[]; /* for `owner` */
};

static inline ConnectionName
session_name_connection(const Session *session)
{
	const SessionOwner *owner = &session->owner;

	return presence_name(owner->mount, owner->client_id, owner->username, session->unheard);
}

static inline const SessionRules *
session_rules(const Session *session)
{
	return &session_kind_rules[session->kind];
}

/* Whether the connection takes one more message now, and no deferred one has to go first. */
static inline bool
session_has_output_room(const Session *session)
{
	return !session->has_deferred && session->outlet->has_room(session->conn);
}

/* The number of the group whose queue it is; 0: none. */
static inline uint32_t
session_get_group(const Session *session)
{
	return session->rare->scheduler != NULL ? scheduler_get_group(session->rare->scheduler) : 0;
}

static inline SessionRare *
session_change_rare(Session *session)
{
	if (session->rare->session == NULL) {
		SessionRare *own = g_memdup2(session->rare, sizeof(SessionRare));

		own->session = session;
		session->rare = own;
	}
	return (SessionRare *) session->rare;
}

/* ---- table.c ---- */

void table_add(Session *session, const VmqSinkOps *ops); /* gives it its address */

/* A listed session is found by its client or, once it has left, by the name of its move. */
void table_list(Session *session);
void table_unlist(Session *session);
void table_clear(void);

/* NULL: there is none. */
Session *session_find(const SessionOwner *owner);
Session *session_find_left(const char *move);
Session *session_in_slot(const Slot *slot);

/* Calls `func` for every session of this worker. It may end that session, but no other. */
void sessions_foreach(void (*func)(Session *session));

/* ---- filters.c ---- */

uint32_t session_count_filters(const Session *session);

/* Whether a filter with No Local matches; router_match_own() leaves these out. */
bool session_has_no_local_match(const Session *session, VmqBytes topic);

/* An entry of session->filters, and its value. The result has retain_handling 0. */
SubscribeRequest session_read_filter(GTreeNode *entry);
gpointer         session_pack_options(const SubscribeRequest *request);

/* ---- limits/closing.c ---- */

/* Its client has come back or taken a message, it begins to move, or its filters are about to change. */
void closing_open(Session *session);
void closing_stop_worker(void); /* after all sessions of this worker have been freed */

/* ---- burst.c ---- */

QueueSize burst_get_deferred(const Session *session);
void      burst_purge(Session *session, DropReason reason); /* drops those messages */

void burst_drop_deferred(Session *session); /* the connection has ended */
void burst_end(Session *session);           /* and now the session */

/* ---- consumer.c ---- */

/* `is_failure`: a limit or a fault is the reason, not a choice of the publisher or the client. */
void consumer_note_loss(const Session *session, uint64_t n, const char *why, bool is_failure);

/* The session ends although its client has asked for no new one. Warns if that client is important. */
void consumer_note_end(const Session *session, const char *why);

bool consumer_is_important(const Session *session); /* a client, by its entry of limits.clients */

/* ---- errand.c; these three do nothing for other sessions ---- */

void errand_adopt(Session *session); /* it was restored, or is arriving */
void errand_forget(Session *session);
void errand_abandon(const Session *session); /* it ends because the broker stops */

void errands_stop_worker(void);

/* ---- outcomes/report.c ---- */

/* A static text for people. */
const char *session_cause_get_text(VmqSessionCause cause);

/* The session ends or has moved. Call it while that has its filters. */
void outcome_report_end(const Session *session, VmqSessionCause cause);

/* The session ends, and its shared subscriptions have got their messages back. Reports those in flight. */
void outcome_report_window(const Session *session, VmqSessionCause cause);

/* ---- queue_owner.c ---- */

extern const QueueOps session_queue_ops;

/* Gives it the terms of the session's own subscriptions. False: none matches, and it is cleared. */
bool session_fit_delivery(Session *session, Delivery *delivery);

/* ---- session.c ---- */

/* A new session, in the table of this worker. */
Session *session_add(const SessionOwner *owner);

/* Whether the session belongs to this user name. NULL and "" are none. */
bool session_has_user(const Session *session, const char *username);

/* Ends a session without a connection, because a client with this other user name wants its place. */
void session_replace(Session *session, const char *username);

/* Publishes its will, gives messages of shared groups to other members, and frees the session. */
void session_end_because(Session *session, VmqSessionCause cause);
void session_end(Session *session); /* one of the broker's own, which is not needed any more */

/* Also notes a backlog as lost. To leave with only messages in flight is ordinary. */
void session_end_on_request(Session *session, VmqSessionCause cause);
void session_end_by_operator(Session *session); /* the same, but that loss changes no verdict */

/*
 * Removes everything but the subscriptions, and the session from the table, so that its client can
 * have a new one. `move` names what is left, which session_forget() ends.
 */
void     session_hollow(Session *session, const char *move);
Session *session_add_left(const SessionOwner *owner, const char *move); /* after a restart */
void     session_forget(Session *session);                              /* perhaps in later turns */

/*
 * Starts the timers of a session whose client left `away_ms` ago. A will without a delay is published.
 */
void session_await_client(Session *session, int64_t away_ms);
void session_set_expiry_timer(Session *session, int64_t away_ms); /* only that one */

/* ---- own_limits.c ---- */

/* session_limits(), without a call where there are no rules. */
static inline const ClientLimits *
session_limits_fast(const Session *session)
{
	const Limits *limits = core_limits();

	return G_LIKELY(limits->n_client_rules == 0) ? &limits->of_others : session_limits(session);
}

/* A group's queue that has the size of one rule for its members has that rule's policy, unless it has its own. */
static inline DropPolicy
session_drop_policy(const Session *session)
{
	const GroupScheduler *scheduler = session->rare->scheduler;
	DropPolicy            own = session_limits_fast(session)->drop_policy;

	if (scheduler == NULL || own != core_limits()->drop_policy ||
	    scheduler_get_member_limits(scheduler, 1) != NULL)
		return own;

	const ClientLimits *of_members = scheduler_get_member_limits(scheduler, 0);

	return of_members != NULL ? of_members->drop_policy : own;
}

/* The broker's limit for messages in flight. The client's Receive Maximum applies, too. */
static inline uint32_t
session_max_inflight(const Session *session, const ClientLimits *limits)
{
	bool is_lifted = session->has_receive_maximum &&
	                 (limits->is_inflight_default || session_rules(session)->has_large_window);

	return is_lifted ? UINT16_MAX : limits->max_inflight;
}

bool session_is_at_slow_start(const Session *session); /* see reserve.h */

/*
 * What is in flight cannot go to disk, and a move or a failover has about eight copies of it at once. An
 * export fills its window whenever its target is down, so by default that is a part of the memory limit.
 */
#define EXPORT_MEMORY_DIVISOR 32
#define EXPORT_LEAST_BYTES    (1024 * 1024)

/* The default bounds only what a Receive Maximum adds to max_inflight. 0: no limit. */
static inline __attribute__((always_inline)) uint64_t
session_max_inflight_bytes(const Session *session, const ClientLimits *limits)
{
	bool is_exempt = limits->is_inflight_bytes_default &&
	                 session->window.n_in_flight < limits->max_inflight;
	uint64_t most = is_exempt ? 0 : limits->max_inflight_bytes;

	if (G_UNLIKELY(reserve_slows_start) && session_is_at_slow_start(session))
		return most != 0 ? MIN(most, SLOW_START_BYTES) : SLOW_START_BYTES;
	if (G_UNLIKELY(session->window.bytes >= EXPORT_LEAST_BYTES) &&
	    limits->is_inflight_bytes_default && core_limits()->memory_limit != 0 &&
	    session_rules(session)->has_large_window)
		most = MIN(limits->max_inflight_bytes,
		           core_limits()->memory_limit / EXPORT_MEMORY_DIVISOR);
	return memory_bound(most);
}

/* ---- events.c ---- */

struct Announcement {
	char       *topic;     /* without its last level */
	char       *members;   /* of `disconnected` */
	char       *connected; /* the payload that waits for `unit`; NULL: it was published */
	uint64_t    unit;
	JournalWait wait;
	uint16_t    sender;       /* a group that is by_publisher gives a client to one member */
	bool        is_discarded; /* by a connection with Clean Start */
};

/* A newer connection of the client is about to close this one. */
void events_note_takeover(Session *session, bool is_clean_start);

void events_free(struct Announcement *announcement); /* accepts NULL */

/* Takes the announcement, if there is one, from RECORD_SESSION. */
void events_restore(Session *session, const Record *record);

/* Reports the end of a connection that a restored session had at the crash. */
void events_end_restored(Session *session);

/* ---- late_will.c ---- */

/* The client has brought its will, or none: decides whether the journal gets it now or later. */
void session_place_will(Session *session);
void session_forget_late_will(Session *session);
void session_rewrite_will(Session *session); /* after will_set_denied() */

/*
 * ---- write.c ----
 *
 * Of a session that is not durable, the journal has only its will, and those messages of shared groups
 * that a durable member would get after a crash. Nothing else is written for it.
 */

void session_write_state(Session *session); /* its owner, its expiry, whether it is connected */
Record session_describe(const Session *session); /* that record; it borrows the names */
void session_write_will(Session *session);

/* All retained messages were sent. */
void session_write_scanned(Session *session);

/* A record with a packet identifier: ACCEPTED, INCOMING, RELEASED. */
void session_write_id(Session *session, RecordType type, uint16_t packet_id);

/* Also whether retained messages are still to be sent for the subscription. */
void session_write_subscribe(Session *session, const SubscribeRequest *request);
void session_write_unsubscribe(Session *session, const char *filter);

/* How far the retained messages for a subscription have been sent, if that is not over. */
void session_write_progress(Session *session, const char *filter);

/* `is_live`: the message has just been published, and has not waited in the queue. */
void session_write_sent(Session *session, InFlight *flight, bool is_live);
void session_write_done(Session *session, InFlight *flight);

/* Whether these two may have something to write. It costs less than to call them. */
static inline bool
session_is_written(const Session *session, const InFlight *flight)
{
	return session->is_durable || flight->delivery.is_written;
}

void session_write_note(Session *session);
void session_write_end(Session *session);
void session_write_left(Session *session); /* it leaves: all but the subscriptions is forgotten */
void session_write_copy(Session *session); /* everything, for a round */

/* ---- subscriptions.c ---- */

/* Subscribes without asking a plugin. */
void session_add_filter(Session *session, const SubscribeRequest *request);

/* Whether the plugins accept the filter from the client. */
bool session_may_subscribe(const VmqClient *client, SubscribeRequest request);

/* Retained messages that match the filter will be sent. */
void session_add_scan(Session *session, const SubscribeRequest *request);

void session_unsubscribe_all(Session *session);

/* As much of that as this turn has steps for. Returns true if no subscription is left. */
bool session_unsubscribe_some(Session *session);

/*
 * Tells the router whether the client is connected, for each shared group. If there are many
 * groups, this continues in later turns.
 */
void session_update_groups(Session *session);

/* The same for one filter, if it is that of a shared group. */
void session_update_group(Session *session, const char *filter);

/* ---- rights.c ---- */

/* False: rights_may_read() has to be asked about a message for the session. */
static inline bool
session_is_trusted(const Session *session)
{
	return G_LIKELY(session->trusted_in == access_get_epoch());
}

/* Enters the present epoch, which may revoke the session. Returns its state. */
RightsState rights_update(Session *session);

static inline bool
session_is_revoked(Session *session)
{
	return !session_is_trusted(session) && rights_update(session) == RIGHTS_REVOKED;
}

/* `topic` has the mount point, and no group. */
void rights_count_denial(const Session *session, DeniedAction action, VmqBytes topic);

void rights_begin(Session *session); /* a new session */
void rights_doubt(Session *session); /* its subscriptions have to be reviewed */

/* The session has a connection now. `was_at` is the listener of the one before it. */
void rights_attach(Session *session, const char *was_at);

void rights_detach(Session *session); /* its connection has ended */

Consent *rights_need_consent(Session *session); /* makes it at the first call */

void rights_subscribe(Session *session, const char *filter); /* the rights service has agreed */

/* The session is about to unsubscribe from this filter, which it has. */
void rights_leave(Session *session, const char *filter);

/* As rights_may_read() for a message that arrives. If it has to wait for a round, that decides. */
bool rights_may_take(Session *session, VmqBytes topic);

/*
 * Whether the client has subscriptions and may read none, so that denied messages stay in the session. With
 * `in_steps`, also true if the turn has too few steps to find that out. session_pump() follows each change.
 */
bool rights_reads_nothing(Session *session, bool in_steps);

/* How much the client may read of this shared subscription, which it has. */
Reach rights_find_reach(Session *session, const char *filter);

/*
 * Whether a client with the other user name `successor`, or none, may end the session and have a new
 * one. It may if the owner cannot log in any more, or if anybody could use that name. With a name it
 * also may if the client is away, and is anonymous or given up by a plugin (VmqReview.is_contested):
 * otherwise a device with new credentials would be locked out for ever.
 */
bool rights_may_replace(const Session *session, const char *successor);

void rights_stop_worker(void);

/* ---- withhold.c: messages that the client may not read; those of shared groups go to others ---- */

/* Whether a denied message that is not new stays in the session until the rights change. */
bool withhold_keeps(Session *session, const Delivery *delivery);

/* These take the delivery: one that was routed to the session just now, and one that has waited. */
void withhold_new(Session *session, Delivery delivery);
void withhold_waiting(Session *session, Delivery delivery);

/* One from an earlier connection. True: it stays in flight, for a PUBREL. */
bool withhold_sent(Session *session, InFlight *flight);

/* All of shared groups, which must not wait for a client that may never return. */
void withhold_shared(Session *session);

/* ---- move_note.c ---- */

void session_set_note(Session *session, GBytes *note); /* takes it; NULL: none */

/* ---- movers.c ---- */

/* The plugin is not asked any more. Does nothing if the session does not move. */
void session_stop_moving(Session *session);

/* Whether the session gets the message now, according to the plugin that moves it. */
bool session_may_take(Session *session, VmqMsg *msg, const VmqGrant *grant);

void movers_stop_worker(void);

/* ---- merge.c ---- */

/* The first part of the other session has come. The caller adds its filters and messages. */
void merge_begin(Session *session, const ImageSession *stored);

/* Whether the caller is to add this filter of the other session. */
bool merge_takes_filter(Session *session, const char *filter, uint8_t qos);

/* Also for a message that comes after the end of its move. `session` is NULL for a job that only returns to its group. */
void merge_add_message(Session *session, const ImageDelivery *stored);

/* ---- group_queue.c ---- */

bool group_queue_is_lasting(const Session *session);

/* The router has got the session's subscription; it is about to lose it, or the session leaves. */
void group_queue_begin(Session *session);
void group_queue_stop(Session *session);

/* Somebody else has changed the queue or the expiry. Does nothing for other sessions. */
void group_queue_update(Session *session);

/* This does nothing for other sessions, either. */
void group_queue_give(Session *session); /* to the members that have room, now */

/* Adds the former members in a RECORD_SESSION. The caller writes the state. */
void group_queue_load_former(Session *session, const Record *settings);

/* The segments of the group queue on another node, and one of its other messages. */
void group_queue_take_segments(Session *session, const ImageSession *stored);
void group_queue_take_over(Session *session, const ImageDelivery *stored);

/* The session ends. Its messages are lost, unless the broker stops: then members get them. */
void group_queue_drop_all(Session *session);

/* While this is true, group queues neither end nor give anything away: sessions and messages are still missing. */
void group_queues_set_restoring(bool is_restoring);

/* The last member that unsubscribes gets the backlog, as far as its own queue has room. */
void group_queue_give_backlog(Session *session, LastMember member);

Session *group_queue_find(const char *filter, bool makes); /* NULL: there is none */
void     group_queue_receive(VmqMsg *msg, VmqAddr addr, const VmqGrant *grant, Way way);
void     group_queue_set_lasting(Session *session, bool lasts); /* group_queue_update() follows */
void     group_queue_describe_former(const Session *session);   /* they have changed */

/* The broker stops. If this is a group queue with jobs, all of them enter the journal. */
void group_queue_save(Session *session);

/* ---- group_news.c ---- */

/* A member is connected now. Its worker. */
void group_joined(const char *filter, const MembershipEntry *member);

/* Before and after a member unsubscribes. In between, and until the group queue knows, the group cannot end. */
VmqAddr group_hold(const char *filter);
void group_left(const char *filter, const MembershipEntry *member, LastMember last, VmqAddr hold);

/* ---- limits/followers.c ---- */

/* Drops and counts the QoS 0 messages in the queue's memory. `why` is a static text. */
void followers_drop(Session *session, const char *why);

/* ---- failure.c ---- */

void failure_attach(Session *session);
void failure_watch(Session *session);                           /* starts `watch.tick` */
void failure_prepare(Session *session, const Delivery *job);    /* before it is sent or queued */
void failure_note_done(Session *session, const Delivery *done); /* any message of a member */

/* Stores a dead letter of a job that exceeds the client's Maximum Packet Size. False: the job is lost. */
bool failure_keep_too_large(Session *session, const Delivery *job);

/* Counts the jobs that the client leaves. True: they must not wait for it, even if its session stays. */
bool failure_detach(Session *session);

/* ---- member.c ---- */

void member_begin(Session *session); /* before each shared subscription */
void member_end(Session *session);   /* it has no subscriptions any more */
void member_offer_room(Session *session);
void member_tell_max_packet(Session *session); /* before the router takes it for connected */

/* Has to follow whatever lets the client be sent more, and should follow the opposite. */
static inline void
member_update(Session *session)
{
	if (G_UNLIKELY(session->is_member))
		member_offer_room(session);
}

/* If the client is away, its groups get the messages back that it was never sent. */
void member_give_back(Session *session);
void member_give_back_all(Session *session); /* at once, and also those in flight with QoS 1 */

/* Queued messages of shared groups go to other members, or come back if there is none. */
void session_redispatch_queue(Session *session);
void session_redispatch(Session *session); /* those in flight, too */

/* The groups of its messages outlast its subscriptions until the result is freed. It may be NULL. */
GHashTable *member_hold_groups(const Session *session);

/* Gives a message back to its group for a member that is gone. */
void member_return_stored(const ImageDelivery *stored, const Delivery *delivery);

/* ---- successors.c ---- */

/* Repeats what may have passed the waiting retained messages with up to `max_qos`. */
void successors_repeat(Session *session, uint8_t max_qos);

/* Makes such a repetition, which the caller then owns. False: none has to follow `waiting`. */
bool successor_copy(const Session *session, const Delivery *waiting, Delivery *copy);

/* ---- send.c ---- */

extern const VmqSinkOps session_sink_ops;

/* The session gets a message that was routed to it. */
void session_give(Session *session, VmqMsg *msg, const VmqGrant *grant);

/* The same if its QoS and its identifiers are known already. Takes the delivery. */
void session_receive(Session *session, Delivery delivery);

/* The same, but no other message makes way for it, and the client stays connected. */
void session_offer(Session *session, Delivery delivery);

void session_pause(Session *session); /* its client has gone */

/* The message is not in flight any more. */
void session_complete(Session *session, InFlight *flight);

/*
 * Drops a message in flight, counts it and reports its outcome. Returns whether `flight` has ended. With QoS 2 it stays
 * for a PUBREL: the client may know the packet identifier, and would discard the next message that has it.
 */
bool session_take_back(Session *session, InFlight *flight, DropReason reason);

/*
 * Returns true if session->scans has a retained message to send. Frees `scans` when all are
 * complete, as queued messages wait for them. Continues in the next turn if the worker has no steps
 * left.
 */
bool session_find_retained(Session *session);

/* ---- last_value.c ---- */

void late_values_free(struct LateValues *late);

/* ---- weight.c ---- */

/*
 * Adds the session with its filters and will to what core/memory/growth.h counts (1), or removes it (-1). Call both
 * around a change of `filter_bytes`, and after `expiry_s` was set. A new session weighs nothing.
 */
void session_weigh(Session *session, int step);

/* Gives the session this will or NULL, and returns the one that it had. Nothing else changes `will`. */
Will *session_swap_will(Session *session, Will *will);
