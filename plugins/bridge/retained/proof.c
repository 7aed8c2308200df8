/* SPDX-License-Identifier: Apache-2.0 */
/* proof.c - whether the session at the other broker is the one that the bridge had before */
#include "retained/proof.h"

#include "forward/probe.h"

#include <vibemq/loop.h>

#define NOTE       "connecting"
#define MARK_LEVEL "vibemq-session"

/*
 * A proxy accepts a connection, and closes it if it cannot reach the broker. Where neither TLS shows
 * that first, nor a mark helps later, CONNECT waits so long for it.
 */
#define PROXY_MS 500

/* A broker that has closed so many connections in a row for the mark gets none. */
#define MAX_CLOSES 3

struct Proof {
	const RemoteSettings *settings;
	Relay                *relay;
	const Subscriptions  *remote;
	Notes                *notes;
	char                 *mark; /* NULL: nothing depends on the session */
	bool                  is_in_doubt;
	unsigned              n_closes;

	/* Of this connection: */
	int64_t open_ms, asked_ms; /* 0: it is not open; no packet about the mark is unanswered */
	bool    is_noted, is_unanswered, is_marked;
};

/* A topic that the filter matches is the most likely to be allowed. */
static char *
make_mark(const char *filter)
{
	GString *mark = g_string_new(filter);

	if (g_string_replace(mark, "+", MARK_LEVEL, 0) +
	            g_string_replace(mark, "#", MARK_LEVEL, 0) ==
	    0)
		g_string_append(mark, "/" MARK_LEVEL);
	return g_string_free(mark, false);
}

Proof *
proof_new(const RemoteSettings *settings, Relay *relay, const Subscriptions *remote, Notes *notes)
{
	Proof      *proof = g_new0(Proof, 1);
	const char *filter = NULL;

	*proof = (Proof){.settings = settings, .relay = relay, .remote = remote, .notes = notes};
	for (guint i = 0; i < relay->topics->len; i++) {
		const Topic *topic = relay->topics->pdata[i];

		if (topic->is_from[SIDE_REMOTE] &&
		    (filter == NULL || strpbrk(filter, "+#") == NULL))
			filter = topic->filters[SIDE_REMOTE];
	}
	if (filter != NULL && !settings->is_clean)
		proof->mark = make_mark(filter);
	return proof;
}

void
proof_free(Proof *proof)
{
	g_free(proof->mark);
	g_free(proof);
}

/* ---- CONNECT ---- */

unsigned
proof_get_delay_ms(const RemoteSettings *settings)
{
	if (settings->is_clean || settings->protocol == MQTT_V5 ||
	    settings->addresses[0].tls != NULL)
		return 0;
	for (guint i = 0; i < settings->topics->len; i++)
		if (((const Topic *) settings->topics->pdata[i])->is_from[SIDE_REMOTE])
			return PROXY_MS;
	return 0;
}

bool
proof_may_connect(Proof *proof, int64_t now_ms)
{
	if (proof->mark == NULL)
		return true;
	if (proof->open_ms == 0)
		proof->open_ms = now_ms;
	if (now_ms - proof->open_ms < proof_get_delay_ms(proof->settings))
		return false;
	if (!proof->is_noted) {
		g_autoptr(VmqMsg) earlier = notes_get_own(proof->notes, NOTE);

		proof->is_in_doubt |= earlier != NULL;
		proof->is_noted = true;
		if (earlier == NULL)
			notes_set_own(proof->notes, NOTE, vmq_bytes("1"));
	}
	proof->is_unanswered = notes_are_safe(proof->notes);
	return proof->is_unanswered;
}

void
proof_answered(Proof *proof, bool is_new)
{
	proof->is_unanswered = false;
	proof->is_in_doubt |= is_new && proof->mark != NULL;
}

void
proof_settle(Proof *proof)
{
	if (proof->is_noted)
		notes_set_own(proof->notes, NOTE, (VmqBytes){0});
	proof->is_in_doubt = proof->is_noted = false;
}

bool
proof_end(Proof *proof, bool is_closed)
{
	bool is_suspect = is_closed && proof_is_waiting(proof, vmq_now_ms());

	proof->n_closes += is_suspect;
	proof->is_in_doubt |= proof->is_unanswered;
	if (!proof->is_in_doubt)
		proof_settle(proof);
	proof->open_ms = proof->asked_ms = 0;
	proof->is_noted = proof->is_unanswered = proof->is_marked = false;
	return is_suspect;
}

/* ---- the mark ---- */

/* Services count subscriptions, and close the connection for one that their policy does not name. */
static bool
may_have_mark(const Proof *proof)
{
	const BrokerTerms *terms = &proof->relay->sides[SIDE_REMOTE].terms;

	return proof->mark != NULL && strlen(proof->mark) <= UINT16_MAX &&
	       terms->protocol == MQTT_V5 && terms->max_subscriptions == 0 &&
	       proof->n_closes < MAX_CLOSES &&
	       subscriptions_find_qos(proof->remote, proof->mark) < 0;
}

void
proof_begin(Proof *proof, bool has_session)
{
	if (!has_session || !proof->is_in_doubt) {
		proof_settle(proof);
	} else if (may_have_mark(proof)) {
		/* Twice, as a broker that always answers Success proves nothing. */
		const char *const twice[] = {proof->mark, proof->mark};

		subscriptions_remove_extra(proof->remote, 0, twice, G_N_ELEMENTS(twice));
		proof->asked_ms = vmq_now_ms();
	}
}

void
proof_mark(Proof *proof, int64_t now_ms)
{
	if (proof->is_marked || proof->asked_ms != 0 || !may_have_mark(proof))
		return;
	subscriptions_add_extra(proof->remote, 0, proof->mark, 0, FOR_FILTER);
	proof->asked_ms = now_ms;
	proof->is_marked = true;
}

void
proof_answer(Proof *proof, const MqttPacket *packet, int64_t now_ms)
{
	VmqBytes reasons = packet->suback.reasons;

	if (proof->asked_ms == 0 ||
	    subscriptions_read_extra(proof->remote, packet->suback.packet_id) != 0)
		return;
	proof->asked_ms = 0;
	if (packet->type == MQTT_SUBACK) {
		proof->n_closes = 0;
	} else if (reasons.size == 2 && reasons.data[0] == VMQ_REASON_SUCCESS &&
	           reasons.data[1] == VMQ_REASON_NO_SUBSCRIPTION_EXISTED) {
		proof_settle(proof);
		proof_mark(proof, now_ms);
	}
}

bool
proof_is_in_doubt(const Proof *proof)
{
	return proof->is_in_doubt;
}

bool
proof_is_waiting(const Proof *proof, int64_t now_ms)
{
	return proof->asked_ms != 0 && now_ms - proof->asked_ms < QUEUE_MS;
}
