/* SPDX-License-Identifier: Apache-2.0 */
/*
 * inquiry.h - the questions of one connection to the rights service (<internal/rights_service.h>)
 *
 * They come from the client's next packet, and from the revalidation of its session
 * (session/rights/rights.h). Only one is on its way at a time, besides that of inquiry_ask_ahead().
 * A reload voids all that the service has said, and the question that is on its way.
 *
 * Owner:   the connection.        Threads: it does not move to another worker with that.
 */
#pragma once

#include "session/session.h"

#include <internal/rights_service.h>

typedef struct Inquiry Inquiry;

/* Called once, when a function that has had to wait should be called again. */
typedef void (*InquiryWake)(void *conn);

Inquiry *inquiry_new(const VmqClient *client, void *conn);
void     inquiry_free(Inquiry *inquiry);

/*
 * The ruling on a packet. VMQ_RULING_UNKNOWN: wake() follows. If `wake` is NULL, nothing is asked, and the
 * result is VMQ_RULING_FAILED instead. What on_authorize refuses is denied without a question, and then
 * access->why is NULL. After VMQ_RULING_ALLOW the caller still has to ask on_authorize.
 */
VmqRuling inquiry_decide(Inquiry *inquiry, VmqAccess *access, VmqAskPurpose purpose,
                         InquiryWake wake);

/*
 * The service may fail for one topic only. Its plugin can tell that from an outage only after a yes
 * for another topic, and the packets with other topics wait behind the failing one. So the connection
 * collects their topics, and asks about one of them early. The answer decides on no packet.
 */
typedef struct LaterTopics LaterTopics;

/* After a failed question. NULL: there was such a yes, or the last early question is still on its way. */
LaterTopics *inquiry_begin_ahead(Inquiry *inquiry, VmqAccessKind kind);

/* Takes ownership of `topic`, which has its mount point. */
void later_topics_add(LaterTopics *later, char *topic, uint8_t qos, bool retain);

/* Frees `later`. Returns whether it has asked; then wake() follows, unless that is NULL. */
bool inquiry_ask_ahead(Inquiry *inquiry, LaterTopics *later, InquiryWake wake);

/* What is known without a question, for an operator. `inquiry` may be NULL. */
VmqRuling inquiry_peek(const Inquiry *inquiry, VmqAccess *access);

bool inquiry_has_just_failed(const Inquiry *inquiry);
bool inquiry_is_retry(const Inquiry *inquiry); /* whether the failed question is to be repeated */

/* Asks about the session's subscriptions and will, and tries again and again while the service fails. */
void inquiry_revalidate(Inquiry *inquiry, Session *session);

/* Whether such a revalidation is going on, and has not failed. Then wake() follows. */
bool inquiry_await_revalidation(Inquiry *inquiry, InquiryWake wake);

/* After a SUBSCRIBE: sees to it that the subscriptions are asked about again (recheck.h). */
void inquiry_plan_recheck(Inquiry *inquiry, Session *session);
