/* SPDX-License-Identifier: Apache-2.0 */
/* messages.h - makes messages for tests */
#pragma once

#include "core/message/message.h"

#include <string.h>

static inline VmqDraft
draft_of(const char *topic, const char *payload, uint8_t qos)
{
	VmqDraft draft = VMQ_DRAFT_INIT;

	draft.topic = vmq_bytes(topic);
	draft.payload = vmq_bytes(payload);
	draft.qos = qos;
	return draft;
}

static inline VmqMsg *
message_of(const char *topic, const char *payload, uint8_t qos)
{
	VmqDraft draft = draft_of(topic, payload, qos);

	return msg_freeze(&draft, 0);
}
