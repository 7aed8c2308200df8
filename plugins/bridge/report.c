/* SPDX-License-Identifier: Apache-2.0 */
/* report.c - what operators see of a bridge */
#include "report.h"

#include <vibemq/broker.h>

static void
retain(VmqHost *host, const char *topic, const char *state, uint8_t qos)
{
	VmqDraft draft = VMQ_DRAFT_INIT;

	draft.topic = vmq_bytes(topic);
	draft.payload = vmq_bytes(state);
	draft.qos = qos;
	draft.retain = true;
	vmq_publish(host, &draft);
}

void
report_state(VmqHost *host, const char *name, const char *state)
{
	g_autofree char *topic = g_strdup_printf("$SYS/broker/connection/%s/state", name);

	retain(host, topic, state, 0);
}

void
report_local_state(const Traffic *traffic, bool is_connected)
{
	const char *topic = traffic->settings->local_state_topic, *state = is_connected ? "1" : "0";

	if (topic == NULL)
		return;

	g_autoptr(VmqMsg) old = notes_look_up(topic);
	VmqBytes payload = old != NULL ? vmq_msg_get_payload(old) : vmq_bytes("");

	if (payload.size != 1 || payload.data[0] != (uint8_t) *state)
		retain(traffic->host, topic, state, 1);
}

void
report_line(const Traffic *traffic, const RemoteAddress *in_use, const char *state, int64_t for_ms,
            int64_t backlog, VmqAnswer *answer)
{
	const RemoteSettings *settings = traffic->settings;
	const Relay          *relay = traffic->relay;
	Subscriptions *const *subscriptions = traffic->subscriptions;

	g_autofree char *address =
		g_strdup_printf(strchr(in_use->host, ':') != NULL ? "[%s]:%s" : "%s:%s",
	                        in_use->host, in_use->port);

	vmq_answer_line(answer, "bridge");
	vmq_answer_text(answer, "bridge", settings->name);
	vmq_answer_text(answer, "address", address);
	vmq_answer_text(answer, "state", state);
	vmq_answer_number(answer, "for_s", for_ms / 1000);
	if (backlog >= 0)
		vmq_answer_number(answer, "backlog", backlog);
	vmq_answer_number(answer, "sent", (int64_t) relay->sides[SIDE_REMOTE].n_sent);
	vmq_answer_number(answer, "received", (int64_t) relay->sides[SIDE_LOCAL].n_sent);
	vmq_answer_number(answer, "dropped", (int64_t) relay->n_own_drops);
	vmq_answer_number(answer, "dead_letters", (int64_t) letters_count(traffic->letters));
	vmq_answer_number(answer, "refused_filters",
	                  subscriptions_count_refused(subscriptions[SIDE_LOCAL]) +
	                          subscriptions_count_refused(subscriptions[SIDE_REMOTE]));
	vmq_answer_switch(answer, "retained_synced", sync_is_done(traffic->sync));
}
