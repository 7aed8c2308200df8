/* SPDX-License-Identifier: Apache-2.0 */
#include "session/tentative_list.h"

void
tentative_hold(Session *session, Delivery delivery)
{
	struct Tentative *calls = session->rare->tentative;
	HeldMessage       held = {delivery, calls->plugin};

	g_array_append_val(calls->messages, held);
	if (delivery.qos > 0 && !delivery.is_written)
		calls->n_bytes += msg_bytes(delivery.msg);
}

void
tentative_hold_published(Session *session, VmqMsg *msg, const VmqGrant *grant, bool is_written)
{
	Delivery delivery =
		delivery_new(msg, grant, MIN(msg->qos, grant->qos),
	                     msg->retain && grant->flags & VMQ_GRANT_RETAIN_AS_PUBLISHED);

	delivery.is_written = is_written;
	session->is_known |= is_written;
	tentative_hold(session, delivery);
}

uint64_t
tentative_count_messages(const Session *session)
{
	return session->rare->tentative != NULL ? session->rare->tentative->messages->len : 0;
}
