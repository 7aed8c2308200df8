/* SPDX-License-Identifier: Apache-2.0 */
/*
 * move.h - a session moves to another node
 *
 * On the old node, vmq_session_leave() describes a session as records, and on the new node
 * vmq_session_arrive() makes it from them. As messages for it still come to the old node, what it has
 * subscribed to stays there, too. On both nodes, a plugin decides about each message that is routed to
 * the session, until it calls vmq_session_end_move().
 *
 * Threads: the worker of the client, which vmq_client_worker() tells. Hooks of sessions run there.
 */
#pragma once

#include <vibemq/sink.h>

G_BEGIN_DECLS

/* A client, and the user that may use its session. */
typedef struct {
	const char *client_id;
	const char *mount;    /* as in VmqClaim; NULL: none */
	const char *username; /* NULL: none */
	bool        is_left_over; /* the session moved before a restart: any user name will do */
} VmqSessionOwner;

VMQ_EXPORT unsigned vmq_client_worker(const char *client_id); /* any thread */

typedef enum {
	VMQ_MOVE_TAKE, /* the session gets the message */
	VMQ_MOVE_KEEP, /* the plugin keeps it for vmq_session_give() */
	VMQ_MOVE_DROP, /* the other node gets the message, or the plugin has sent it there */
} VmqMoveVerdict;

typedef void (*VmqKeptMessageFunc)(VmqMsg *msg, const VmqGrant *grant, void *data);

typedef struct {
	/* On the old node: whether a session can leave now that takes so many bytes, roughly. */
	bool (*has_room)(void *data, size_t bytes);

	/* A message was routed to the session. */
	VmqMoveVerdict (*on_message)(void *data, VmqMsg *msg, const VmqGrant *grant);

	/* On the new node: calls `func` for each message with VMQ_MOVE_KEEP that was not given yet. */
	void (*each_kept)(void *data, VmqKeptMessageFunc func, void *func_data);

	/* The move has ended, perhaps because the session has. There are no more calls with `data`. */
	void (*on_end)(void *data);
} VmqMoveOps;

/* Takes records for the other node. Those of a session come in several parts; only the first names the client. */
typedef void (*VmqRecordsFunc)(VmqBytes records, void *data);

/*
 * Calls `func` for each session of this worker that is at home here. It must not change any. Returns how many
 * shared groups this worker keeps messages for, which `func` does not get (limits.durable_groups).
 */
typedef void (*VmqSessionFunc)(const char *client_id, const char *mount, void *data);
VMQ_EXPORT unsigned vmq_sessions_foreach(VmqSessionFunc func, void *data);

/* The same for the queues of these groups. With these names they move like sessions. */
VMQ_EXPORT void vmq_keepers_foreach(VmqSessionFunc func, void *data);

/* ---- the old node ---- */

typedef enum {
	VMQ_LEAVE_NO_SESSION, /* or its client is connected */
	VMQ_LEAVE_OTHER_USER, /* the session belongs to another user name, and stays */
	VMQ_LEAVE_ARRIVING,   /* it moves to this node, and vmq_session_end_move() was not called */
	VMQ_LEAVE_FULL,       /* has_room() returned false, or the disk takes no write: it stays for now */
	VMQ_LEAVE_DONE,
} VmqLeaveResult;

/* Whether its queue has segments (segment.h), so that only a node which can read them may get it. */
VMQ_EXPORT bool vmq_session_has_segments(const VmqSessionOwner *owner);

/*
 * Passes the session to `each`: its subscriptions, its messages with QoS 1 and 2, and what is in
 * flight. A new session with this owner is another one. If the plugin passes the records on with
 * vmq_sink_send_kept(), a crash leaves the session here or there, but not at both nodes.
 *
 * `move` is a name that no other move has. After a restart, on_restore gets it (VmqKeptSink), and the
 * messages that come for the session wait until vmq_session_leave_again() is called.
 */
VMQ_EXPORT VmqLeaveResult vmq_session_leave(const VmqSessionOwner *owner, const char *move,
                                            const VmqMoveOps *ops, void *data, VmqRecordsFunc each,
                                            VmqAddr *session);

/*
 * Passes the messages that have waited to each(), with `each_data`, and goes on with the move. Returns
 * false if there is no such session. If `each` is NULL, on_message() gets them, and must not keep them.
 */
VMQ_EXPORT bool vmq_session_leave_again(const char *move, const VmqMoveOps *ops, void *data,
                                        VmqRecordsFunc each, void *each_data, VmqAddr *session);

/* In place of that, if the new node is gone. Messages for shared groups go to other members. */
VMQ_EXPORT void vmq_session_forget(const char *move);

/*
 * Or, if the new node may lack the session: it is at home here again, with its subscriptions and the messages in
 * `records`, which had been passed on. Those that have waited follow.
 */
VMQ_EXPORT void vmq_session_return(const char *move, const VmqBytes *records, unsigned n);

/* The client has connected to another node with Clean Start. Never returns VMQ_LEAVE_ARRIVING. */
VMQ_EXPORT VmqLeaveResult vmq_session_end(const VmqSessionOwner *owner);

/*
 * The same for a Clean Start that may be long ago (VmqClaim.get_stamp). A session that was used since
 * then stays: the result is VMQ_LEAVE_NO_SESSION, and *newer is set to its stamp. An older one whose client is
 * connected ends with that connection.
 */
VMQ_EXPORT VmqLeaveResult vmq_session_end_before(const VmqSessionOwner *owner, VmqStamp stamp,
                                                 VmqStamp *newer);

/*
 * Whether that Clean Start would have been refused here: another user name has a session with the client
 * identifier, which has begun before it and cannot be replaced.
 */
VMQ_EXPORT bool vmq_session_precedes(const VmqSessionOwner *owner, VmqStamp stamp);

/*
 * If so, on any node: ends the session that this Clean Start has begun, and closes its connection. Returns
 * false if there is no session with the client identifier at all.
 */
VMQ_EXPORT bool vmq_session_give_way(const VmqSessionOwner *owner, VmqStamp stamp);

/* Describes a message for vmq_session_add(), in one part. */
VMQ_EXPORT void vmq_session_pack(VmqAddr session, VmqMsg *msg, const VmqGrant *grant,
                                 VmqRecordsFunc each, void *data);

/* ---- the new node ---- */

/*
 * Takes the first part. If the client already has a session here, the two are merged: that one gets the
 * subscriptions and the messages, also those with VMQ_MOVE_DROP. But a session that was last used before
 * the Clean Start of the other one ends. If the user names differ, and the session here has the later Clean
 * Start, it ends with its connection.
 *
 * Returns false if `ops` will not be called, because the session here is arriving from a third node, or
 * ends with its connection. False also if the records are malformed, or the session here is that of
 * another user name or of a later Clean Start; then `session` is VMQ_ADDR_NONE.
 */
VMQ_EXPORT bool vmq_session_arrive(VmqBytes records, const VmqMoveOps *ops, void *data,
                                   VmqAddr *session);

/*
 * The journal keeps the note until the move ends. After a restart, on_restore gets it (VmqKeptSink). Then
 * the plugin calls vmq_session_arrive_again() before anything can be published, which returns false if there
 * is no such session. It calls on_message() again for the routed messages that wait, as the journal may
 * lack the verdict.
 */
VMQ_EXPORT void vmq_session_note(VmqAddr session, VmqBytes note);

/*
 * For a note that changes many times in a turn: write() gets the `data` of the move, and calls
 * vmq_session_note(). The journal gets that together with all that this worker has written so far, or neither.
 * It may be called at once, and is not called if the move ends before.
 */
VMQ_EXPORT void vmq_session_note_later(VmqAddr session, void (*write)(void *data));
VMQ_EXPORT bool vmq_session_arrive_again(const char *client_id, const char *mount,
                                         const VmqMoveOps *ops, void *data, VmqAddr *session);

VMQ_EXPORT bool vmq_session_find(const char *client_id, const char *mount, VmqAddr *session);

/*
 * Takes a further part, or a message. If the session has ended, or `session` is none, messages for
 * shared groups go to other members, and the rest is dropped.
 */
VMQ_EXPORT void vmq_session_add(VmqAddr session, VmqBytes records);

/*
 * For a move whose `ops` are not called: until each pin is taken out again, the session cannot leave
 * (VMQ_LEAVE_ARRIVING). The journal does not keep pins.
 */
VMQ_EXPORT void vmq_session_pin(VmqAddr session, bool is_pinned);

/* Gives a message to the session that was kept with VMQ_MOVE_KEEP. */
VMQ_EXPORT void vmq_session_give(VmqAddr session, VmqMsg *msg, const VmqGrant *grant);

/*
 * ---- loans ----
 *
 * A message of 64 KiB or more that several sessions wait for, or a smaller one that many do, can go ahead of them
 * as a *loan*. The plugin gives it a number that no other loan in the cluster has. The records of the sessions
 * then have only that number. This saves traffic; the new node shares equal messages in any case.
 */

#define VMQ_LOAN_PENDING UINT64_MAX

/* Returns the number of the loan; 0: there is none; VMQ_LOAN_PENDING: it has not been sent yet. */
typedef uint64_t (*VmqLendFunc)(VmqMsg *msg, void *data);

/*
 * Only as the last step of has_room(), which returns its result: false if a loan is pending. `func` is asked
 * about each message that is worth a loan, and again while vmq_session_leave() describes it.
 */
VMQ_EXPORT bool vmq_session_lend(VmqAddr session, VmqLendFunc func, void *data);

/* Whether it has more than one reference now, beside two for each loan that holds it. Any thread. */
VMQ_EXPORT bool vmq_msg_is_shared(const VmqMsg *msg);

/*
 * Large messages with a payload of this size that have been queued for absent clients or lent here, and still exist.
 * One of them may spare the transfer of a loan. The array holds references. Any thread.
 */
VMQ_EXPORT GPtrArray *vmq_loan_find_by_size(size_t size);

/* A message with QoS 1 or 2 as records, in one part, and back; NULL: they are malformed. Any worker. */
VMQ_EXPORT void    vmq_loan_pack(VmqMsg *msg, VmqRecordsFunc each, void *data);
VMQ_EXPORT VmqMsg *vmq_loan_unpack(VmqBytes records);

/*
 * On the new node, and on control: sessions that arrive between these two calls can name the loan. A kept sink
 * must have the message all that time (vmq_sink_accept()).
 */
VMQ_EXPORT void vmq_loan_hold(uint64_t loan, VmqMsg *msg);
VMQ_EXPORT void vmq_loan_release(uint64_t loan);

/* ---- either node ---- */

/*
 * On the old node, what is left of the session ends; on the new one it is like all others from now on.
 * Does nothing if there is no move.
 */
VMQ_EXPORT void vmq_session_end_move(VmqAddr session);

/*
 * A client with a session on each side of a cut discards a message with QoS 2 from one side while it holds
 * the same packet identifier for the other. So this node takes these identifiers from part `index` of `n`
 * equal ones, unless more messages are in flight than that has. Any thread.
 */
VMQ_EXPORT void vmq_sessions_share_ids(unsigned index, unsigned n);

/* Postpones all deadlines of a broker that is stopping, so that moves can go on. Threads: control. */
VMQ_EXPORT void vmq_sessions_extend_stop(uint32_t by_ms);

G_END_DECLS
