/* SPDX-License-Identifier: Apache-2.0 */
/*
 * rights.h - applies the present users and rights to sessions that exist already
 *
 * The plugins are asked about a subscription when it is made. Each reload begins a new *epoch* of
 * rules, in which every session is *reviewed*: the plugins are asked again about its user and its
 * subscriptions. A worker does that in steps. Until a session has its turn, and afterwards if a
 * subscription matches more than its client may read, they are asked about each message for it.
 * That lasts for the epoch even if the client unsubscribes, because messages may be on their way.
 *
 *	UNREVIEWED -> IN_REVIEW -> WHOLE or PARTIAL	by the worker's task
 *	any -> UNREVIEWED or REVOKED			a new epoch, or another connection
 *	all but REVOKED -> UNREVIEWED			other subscriptions
 *
 * No subscription is removed, and messages that wait are checked only when they would be sent. While the
 * client may read none of its subscriptions, they keep waiting, so such a mistake in the rules loses only
 * what is published until it is corrected. Otherwise a denied message is dropped, as it would hold up
 * others. A session takes no messages from others: it is no member of shared groups that it may not read.
 *
 * A rights service (<internal/rights_service.h>) is asked about the subscriptions of a connected client only:
 * in a revalidation (consent.h) when it connects, after a reload, when a move brings more of them, and in each
 * epoch if roles may have granted them in place of the service.
 * Between revalidations, a recheck (net/recheck.h) asks about single ones. During a revalidation, and while a
 * subscription is suspended, all messages are queued. A withdrawn subscription makes the session PARTIAL.
 * With a service, a message that is checked needs a granted subscription that matches it, so one that was
 * left leaves nothing behind.
 *
 * Nothing of this is in the journal, because the start begins an epoch, and each connection a revalidation.
 *
 * Threads: the session's worker, but for rights_renew().
 */
#pragma once

#include "core/plugins/access.h"
#include "session/rights/consent.h"
#include "session/session.h"

/*
 * Begins an epoch: when the sessions are restored, and after each reload of the plugins. Takes the
 * array of RightsListener, which is empty in a process without clients. Control thread.
 */
void rights_renew(GArray *all);

void rights_stop(void); /* when the workers have ended */

/* Disconnects the session's client if it could not log in any more. */
void rights_review_user(Session *session);

/* Whether the client may get messages with this topic. `is_question`: it is not about to get one. */
bool rights_may_read(Session *session, VmqBytes topic, bool is_question);

/*
 * The same for a message with which a plugin answers a subscription that matches it. The session does not
 * have that filter yet, but a rights service has granted it.
 */
bool rights_may_answer(Session *session, VmqBytes topic);

/* Whether the session has messages and subscriptions, and its client may read none of the latter. */
bool rights_holds_messages(Session *session);

/* The epoch whose rules were applied to the messages that the session sends now. */
uint16_t rights_get_applied(const Session *session);

/*
 * A PUBLISH that was made in the epoch `applied` has waited in the connection. Whether it may still
 * leave; if not, the session has dealt with its message. `is_new`: the client cannot have it yet.
 */
bool rights_may_release(Session *session, uint16_t applied, uint16_t packet_id, bool is_new);

/* ---- the rights service ---- */

/* Begins a revalidation, if the client is connected and there is a service. */
void rights_doubt_consent(Session *session);

/* The same for a filter that a plugin has just added without an answer of the service. One no withdraws it. */
void rights_await_first_answer(Session *session, const char *filter);

/*
 * After SessionOutlet.review: the next subscription or will that the service has to be asked about. Returns the
 * memory of access->topic, to be freed. NULL: nothing is left, and the session has gone on sending.
 */
char *rights_next_revalidation(Session *session, VmqAccess *access);
void  rights_settle_revalidation(Session *session, VmqRuling ruling); /* directly after that */

const Consent *rights_get_consent(const Session *session); /* may be NULL */

/* Appends copies of the filters of the subscriptions that are not granted, and perhaps of the others. */
void rights_list_filters(const Session *session, bool with_granted, GQueue *filters);

/* Makes the question about a subscription, which points to `filter`. False: the client has left it. */
bool rights_describe_filter(const Session *session, const char *filter, VmqAccess *access);

/*
 * Applies an answer outside a revalidation, and returns whether that withdraws the subscription.
 * It never calls the outlet.
 */
bool rights_settle_recheck(Session *session, const char *filter, VmqRuling ruling);

/* For operators. */
bool rights_awaits_service(const Session *session);
bool rights_is_withdrawn(Session *session, VmqBytes topic);

/* Whether the client's user name, or that it has none, proves nothing. Its worker. */
bool rights_is_unchecked(const VmqClient *client);
