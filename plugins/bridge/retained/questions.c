/* SPDX-License-Identifier: Apache-2.0 */
/* questions.c - asks the other broker for the retained messages that it has not listed */
#include "retained/questions.h"

#include "forward/pace.h"

#include <vibemq/hash.h>
#include <vibemq/log.h>
#include <vibemq/loop.h>

#define NOTE "asked"

/* The topics of a round. Each closed connection halves that, as their number may be the reason. */
#define ROUND 96u

/*
 * After so many closed connections, a topic is left out, and then all are. That is forgotten after
 * CLOSES_MS.
 */
#define CLOSES_OF_TOPIC 2
#define CLOSES          6
#define CLOSES_MS       3600000

/* The number of an UNSUBSCRIBE that belongs to no round. */
#define STRAY (ROUND + 1)

typedef enum {
	STEP_IDLE,
	STEP_DUE, /* the round waits for its note, and for its time */
	STEP_ASKING,
	STEP_LEAVING,
	STEP_STUCK, /* its subscriptions stay until the next connection */
} Step;

typedef struct {
	char *topic, *key; /* `key` is NULL if an earlier connection has asked */
	bool  is_extra;    /* else the bridge has this filter anyway, and keeps it */
	bool  is_open;     /* its SUBSCRIBE or UNSUBSCRIBE has no answer */
	bool  is_refused, has_message;
} Question;

struct Questions {
	Relay         *relay;
	const Gate    *gate;
	Subscriptions *remote;
	Notes         *notes;
	Mirror        *mirror;
	Crossings     *crossings;
	Step           step;
	int64_t        since_ms; /* the step began */
	int64_t        next_ms;  /* the rate allows the next round */
	Probe          probe;
	GQueue         waiting;  /* of Question */
	GPtrArray     *round;    /* of Question */
	GHashTable    *by_topic; /* the same */
	GHashTable    *unproven; /* key -> how many of its topics are not known to be absent */
	unsigned       n_open;
	bool           has_answered; /* with a message, on this connection */
	bool           has_timed_out;
	bool           is_removing; /* the UNSUBSCRIBE for a stray has no answer */
	GHashTable    *suspects;    /* topic -> closed connections */
	unsigned       n_closes, n_closes_leaving;
	int64_t        closes_ms; /* since when they are counted */
};

static void
question_free(void *data)
{
	Question *question = data;

	if (question == NULL)
		return;
	g_free(question->topic);
	g_free(question->key);
	g_free(question);
}

Questions *
questions_new(Relay *relay, const Gate *gate, Subscriptions *remote, Notes *notes, Mirror *mirror,
              Crossings *crossings)
{
	Questions *questions = g_new0(Questions, 1);

	*questions = (Questions){
		.relay = relay,
		.gate = gate,
		.remote = remote,
		.notes = notes,
		.mirror = mirror,
		.crossings = crossings,
		.round = g_ptr_array_new_with_free_func(question_free),
		.by_topic = g_hash_table_new(vmq_str_hash, g_str_equal),
		.unproven = g_hash_table_new_full(vmq_str_hash, g_str_equal, g_free, NULL),
		.suspects = g_hash_table_new_full(vmq_str_hash, g_str_equal, g_free, NULL),
	};
	return questions;
}

void
questions_free(Questions *questions)
{
	questions_end(questions, false);
	g_hash_table_unref(questions->by_topic);
	g_ptr_array_unref(questions->round);
	g_hash_table_unref(questions->unproven);
	g_hash_table_unref(questions->suspects);
	g_free(questions);
}

static const BrokerTerms *
terms_of(const Questions *questions)
{
	return &questions->relay->sides[SIDE_REMOTE].terms;
}

static unsigned
get_count(GHashTable *counts, const char *name)
{
	return GPOINTER_TO_UINT(g_hash_table_lookup(counts, name));
}

static void
add_count(GHashTable *counts, const char *name, int n)
{
	g_hash_table_insert(counts, g_strdup(name),
	                    GUINT_TO_POINTER(get_count(counts, name) + (unsigned) n));
}

/*
 * Where copies cannot be told apart, each must be as good as the other. With MQTT 3.1.1 mosquitto sends only
 * one, for the first subscription that matches, and would lose it if that had QoS 0 and the line broke.
 */
static uint8_t
choose_qos(const Questions *questions, const Question *question)
{
	if (!question->is_extra)
		return (uint8_t) subscriptions_find_qos(questions->remote, question->topic);
	if (terms_of(questions)->has_ids)
		return 0;
	return subscriptions_match_qos(questions->remote, question->topic);
}

/* ---- messages ---- */

/* What comes with a higher QoS than a question has is live. */
static bool
is_answer(const Questions *questions, const Question *question, const Message *message)
{
	return question->key != NULL && !question->has_message && message->key != NULL &&
	       message->payload.size > 0 && !message->dup &&
	       message->qos <= choose_qos(questions, question);
}

/* Returns whether this broker needs it. */
static bool
take_answer(Questions *questions, Question *question, const Message *message)
{
	bool is_first;

	question->has_message = questions->has_answered = true;
	probe_restart(&questions->probe);
	return mirror_listed(
		       questions->mirror, message,
		       topics_match(questions->relay->topics, SIDE_LOCAL, vmq_bytes(message->key)),
		       1, &is_first) == LISTED_NEW;
}

/* Returns whether it is the answer. */
static bool
take_crossed(Questions *questions, Question *question, const Message *message, unsigned purposes)
{
	if ((question->is_extra && purposes & FOR_FILTER) ||
	    !crossings_take_answer(questions->crossings, message, purposes == FOR_QUESTION))
		return false;
	question->has_message = questions->has_answered = true;
	probe_restart(&questions->probe);
	if (question->is_extra && purposes == 0) /* until it ends, live messages may be doubled */
		subscriptions_remove_extra(questions->remote, STRAY,
		                           (const char *const *) &question->topic, 1);
	return true;
}

/* One at a time: each further message shows the others again. */
static void
remove_stray(Questions *questions, const char *topic)
{
	if (questions->is_removing || questions->n_closes_leaving >= CLOSES)
		return;
	subscriptions_remove_extra(questions->remote, STRAY, &topic, 1);
	questions->is_removing = true;
}

void
questions_count(Questions *questions, const Message *message)
{
	probe_count(&questions->probe, questions->relay, SIDE_REMOTE, message);
}

bool
questions_pass(Questions *questions, const Message *message)
{
	unsigned purposes = subscriptions_read_purposes(message);

	if (questions->step < STEP_ASKING && !(purposes & FOR_QUESTION))
		return true;

	g_autofree char *topic = g_strndup((const char *) message->topic.data, message->topic.size);
	Question        *question = questions->step >= STEP_ASKING
	                                    ? g_hash_table_lookup(questions->by_topic, topic)
	                                    : NULL;

	if (question != NULL && is_answer(questions, question, message)) {
		if (!crossings_is_asked(questions->crossings, message->key))
			return take_answer(questions, question, message);
		if (take_crossed(questions, question, message, purposes))
			return false;
	}
	if (!(purposes & FOR_QUESTION) || subscriptions_find_qos(questions->remote, topic) >= 0)
		return true;
	if (question == NULL)
		remove_stray(questions, topic);
	return purposes & FOR_FILTER || message->qos > 0;
}

/* ---- rounds ---- */

static void
enter(Questions *questions, Step step, int64_t now_ms)
{
	questions->step = step;
	questions->since_ms = now_ms;
	probe_restart(&questions->probe);
}

static void
warn(const Questions *questions, const char *why)
{
	Relay *relay = questions->relay;

	g_free(relay->problem);
	relay->problem = g_strdup_printf(
		"cannot find out whether the other broker has cleared retained messages: %s", why);
	vmq_warn_limited(10000, "bridge", "%s: %s; they stay here", relay->name, relay->problem);
}

static void
give_up(Questions *questions, const char *why)
{
	warn(questions, why);
	g_queue_clear_full(&questions->waiting, question_free);
}

static void
add_to_round(Questions *questions, Question *question)
{
	question->is_open = question->is_refused = question->has_message = false;
	g_ptr_array_add(questions->round, question);
	g_hash_table_insert(questions->by_topic, question->topic, question);
}

static void
clear_round(Questions *questions)
{
	g_hash_table_remove_all(questions->by_topic);
	g_ptr_array_set_size(questions->round, 0);
	questions->step = STEP_IDLE;
}

static unsigned
get_round_size(const Questions *questions)
{
	unsigned most = terms_of(questions)->max_subscriptions;
	unsigned size = MAX(ROUND >> MIN(questions->n_closes, CLOSES), 1);

	if (terms_of(questions)->max_request_rate != 0) /* messages wait behind a round */
		size = MIN(size, terms_of(questions)->max_request_rate);
	return most == 0 ? size
	                 : MIN(size, most - MIN(most, subscriptions_count(questions->remote)));
}

static void
prepare(Questions *questions, int64_t now_ms)
{
	g_autoptr(GByteArray) note = g_byte_array_new();
	unsigned size = get_round_size(questions);

	if (size == 0 || questions->n_closes >= CLOSES)
		give_up(questions, size == 0 ? "it allows no further subscription"
		                             : "it closes the connection when it is asked");
	while (questions->round->len < size && questions->waiting.length > 0) {
		Question *question = g_queue_pop_head(&questions->waiting);

		if (!mirror_is_unlisted(questions->mirror, question->key) &&
		    !crossings_needs_answer(questions->crossings, question->key)) {
			question_free(question);
			continue;
		}
		add_to_round(questions, question);
		if (question->is_extra)
			g_byte_array_append(note, (const guint8 *) question->topic,
			                    (guint) strlen(question->topic) + 1);
	}
	notes_set_own(questions->notes, NOTE, (VmqBytes){note->data, note->len});
	if (questions->round->len > 0)
		enter(questions, STEP_DUE, now_ms);
}

static void
ask(Questions *questions, int64_t now_ms)
{
	uint32_t rate = terms_of(questions)->max_rate;

	subscriptions_identify(questions->remote, STRAY + 1);
	for (guint i = 0; i < questions->round->len; i++) {
		Question *question = questions->round->pdata[i];

		subscriptions_add_extra(questions->remote, i + 1, question->topic,
		                        choose_qos(questions, question),
		                        question->is_extra ? FOR_QUESTION : FOR_FILTER);
		question->is_open = true;
	}
	questions->n_open = questions->round->len;
	/* Half of the rate, as each topic takes two packets. */
	questions->next_ms = rate != 0 ? now_ms + 2000 * (int64_t) questions->n_open / rate : 0;
	enter(questions, STEP_ASKING, now_ms);
}

static void
leave(Questions *questions, int64_t now_ms)
{
	questions->n_open = 0;
	for (guint i = 0; i < questions->round->len; i++) {
		Question *question = questions->round->pdata[i];

		question->is_open = question->is_extra && !question->is_refused;
		question->is_refused = false;
		questions->n_open += question->is_open;
		if (question->is_open)
			subscriptions_remove_extra(questions->remote, i + 1,
			                           (const char *const *) &question->topic, 1);
	}
	enter(questions, STEP_LEAVING, now_ms);
}

static void
ask_again(Questions *questions, const Question *question)
{
	Question *again = g_new0(Question, 1);

	again->topic = g_strdup(question->topic);
	again->key = g_strdup(question->key);
	again->is_extra = question->is_extra;
	g_queue_push_tail(&questions->waiting, again);
}

typedef struct {
	unsigned n_messages, n_refused, n_silent;
} Tally;

static Tally
count_round(const Questions *questions)
{
	Tally tally = {0};

	for (guint i = 0; i < questions->round->len; i++) {
		const Question *question = questions->round->pdata[i];

		tally.n_messages += question->has_message;
		tally.n_refused += question->is_refused;
		tally.n_silent += !question->is_refused && !question->has_message;
	}
	return tally;
}

/* A topic that is refused beside others may only have been one too many. */
static void
judge(Questions *questions, Tally tally)
{
	if (tally.n_refused == questions->round->len) {
		warn(questions, "it refuses subscriptions to their topics");
		return;
	}
	for (guint i = 0; i < questions->round->len; i++) {
		const Question *question = questions->round->pdata[i];

		if (question->has_message)
			continue;
		if (question->is_refused || tally.n_messages > 0)
			ask_again(questions, question);
		else
			add_count(questions->unproven, question->key, -1);
	}
}

/* A round can wait behind a SUBSCRIBE for each filter: see subscriptions_identify(). */
static int64_t
get_patience_ms(const Questions *questions)
{
	int64_t rate = terms_of(questions)->max_request_rate;
	int64_t n_ahead = subscriptions_count(questions->remote);

	return QUIET_MS + QUEUE_MS + (rate != 0 ? n_ahead * PACE_WINDOW_MS / rate : 0);
}

static void
await_messages(Questions *questions, int64_t now_ms)
{
	Tally tally = count_round(questions);
	bool  is_due = tally.n_messages > 0 || now_ms - questions->since_ms >= QUIET_MS;

	if (questions->n_open == 0 &&
	    (tally.n_silent == 0 ||
	     (is_due && probe_is_empty(&questions->probe, questions->relay, SIDE_REMOTE,
	                               questions->gate, now_ms)))) {
		judge(questions, tally);
	} else if (now_ms - questions->since_ms >= get_patience_ms(questions)) {
		give_up(questions, questions->n_open > 0 ? "it does not answer"
		                                         : "its queue does not become empty");
		questions->has_timed_out = true;
	} else {
		return;
	}
	leave(questions, now_ms);
}

static void
await_leaving(Questions *questions, int64_t now_ms)
{
	if (questions->n_open > 0 && now_ms - questions->since_ms < QUEUE_MS)
		return;
	if (questions->n_open > 0 || count_round(questions).n_refused > 0) {
		give_up(questions, "it does not end subscriptions to their topics");
		enter(questions, STEP_STUCK, now_ms);
		return;
	}
	clear_round(questions);
	if (questions->waiting.length == 0)
		notes_set_own(questions->notes, NOTE, (VmqBytes){0});
}

void
questions_step(Questions *questions, bool is_line_free, int64_t now_ms)
{
	if (questions->step == STEP_ASKING)
		await_messages(questions, now_ms);
	if (questions->step == STEP_LEAVING)
		await_leaving(questions, now_ms);
	if (questions->step == STEP_IDLE && questions->waiting.length > 0)
		prepare(questions, now_ms);
	if (questions->step == STEP_DUE && now_ms >= questions->next_ms &&
	    (is_line_free || questions->n_closes == 0) && notes_are_safe(questions->notes))
		ask(questions, now_ms);
}

void
questions_answer(Questions *questions, const MqttPacket *packet)
{
	unsigned i = subscriptions_read_extra(questions->remote, packet->suback.packet_id) - 1;
	VmqBytes reasons = packet->suback.reasons;

	if (i + 1 == STRAY)
		questions->is_removing = false;
	if (i >= questions->round->len ||
	    questions->step != (packet->type == MQTT_SUBACK ? STEP_ASKING : STEP_LEAVING))
		return;

	Question *question = questions->round->pdata[i];

	if (!question->is_open)
		return;
	question->is_open = false;
	question->is_refused = reasons.size > 0 && vmq_reason_is_failure(reasons.data[0]);
	if (--questions->n_open > 0)
		return;
	questions->since_ms = vmq_now_ms();
	probe_restart(&questions->probe);
}

/* ---- connections ---- */

/* After a restart, or at another node, only the note has the last round. */
static void
add_noted(Questions *questions)
{
	g_autoptr(VmqMsg) note = notes_get_own(questions->notes, NOTE);
	VmqBytes rest = note != NULL ? vmq_msg_get_payload(note) : (VmqBytes){0};

	for (const uint8_t *end; rest.size > 0 && questions->round->len < ROUND &&
	                         (end = memchr(rest.data, 0, rest.size)) != NULL;) {
		const char *topic = (const char *) rest.data;

		if (vmq_topic_is_valid(vmq_bytes(topic)) &&
		    !g_hash_table_contains(questions->by_topic, topic) &&
		    subscriptions_find_qos(questions->remote, topic) < 0) {
			Question *question = g_new0(Question, 1);

			*question = (Question){.topic = g_strdup(topic), .is_extra = true};
			add_to_round(questions, question);
		}
		rest = (VmqBytes){end + 1, rest.size - (size_t) (end + 1 - rest.data)};
	}
}

void
questions_begin(Questions *questions, bool has_session, int64_t now_ms)
{
	if (now_ms - questions->closes_ms >= CLOSES_MS) {
		g_hash_table_remove_all(questions->suspects);
		questions->n_closes = questions->n_closes_leaving = 0;
		questions->closes_ms = now_ms;
	}
	if (has_session)
		add_noted(questions);
	if (!has_session || questions->round->len == 0) {
		clear_round(questions);
		notes_set_own(questions->notes, NOTE, (VmqBytes){0});
		return;
	}
	if (questions->n_closes_leaving < CLOSES)
		leave(questions, now_ms);
	else
		enter(questions, STEP_STUCK, now_ms);
}

/* In few packets, as a broker stops reading when it cannot answer. */
void
questions_withdraw(Questions *questions)
{
	unsigned    most = terms_of(questions)->max_subscriptions != 0 ? SERVICE_FILTERS : ROUND;
	const char *topics[ROUND];
	unsigned    n = 0;

	for (guint i = 0; questions->step == STEP_ASKING && i < questions->round->len; i++) {
		const Question *question = questions->round->pdata[i];

		if (question->is_extra)
			topics[n++] = question->topic;
	}
	for (unsigned i = 0; i < n; i += most)
		subscriptions_remove_extra(questions->remote, STRAY + i, topics + i,
		                           MIN(most, n - i));
}

/* Brokers answer in order, so the first SUBSCRIBE without an answer is the suspect. */
static void
blame(Questions *questions)
{
	if (questions->step == STEP_LEAVING) {
		questions->n_closes_leaving++;
		return;
	}
	questions->n_closes++;
	for (guint i = 0; i < questions->round->len; i++) {
		const Question *question = questions->round->pdata[i];

		if (question->is_open) {
			add_count(questions->suspects, question->topic, 1);
			return;
		}
	}
}

bool
questions_end(Questions *questions, bool is_closed)
{
	bool is_suspect = is_closed && questions->n_open > 0 && questions->step != STEP_STUCK;

	if (is_suspect)
		blame(questions);
	else if (is_closed && questions->is_removing)
		questions->n_closes_leaving++;
	if (questions->step == STEP_DUE)
		clear_round(questions);
	for (guint i = 0; i < questions->round->len; i++) {
		Question *question = questions->round->pdata[i];

		g_clear_pointer(&question->key, g_free);
		question->is_open = question->is_refused = question->has_message = false;
	}
	g_queue_clear_full(&questions->waiting, question_free);
	questions_reset(questions);
	questions->step = STEP_IDLE;
	questions->probe = (Probe){0};
	questions->n_open = 0;
	questions->has_answered = questions->is_removing = false;
	return is_suspect;
}

/* ---- topics ---- */

static void
add_topic(Questions *questions, const char *topic, const char *key)
{
	Question question = {.topic = (char *) topic,
	                     .key = (char *) key,
	                     .is_extra = subscriptions_find_qos(questions->remote, topic) < 0};

	add_count(questions->unproven, key, 1);
	if (get_count(questions->suspects, topic) >= CLOSES_OF_TOPIC)
		warn(questions, "it closes the connection when it is asked");
	else if (questions->step != STEP_STUCK &&
	         (question.is_extra || terms_of(questions)->lists_retained))
		ask_again(questions, &question);
}

void
questions_add(Questions *questions, const char *key)
{
	g_autoptr(GPtrArray) topics = topics_find_sources(questions->relay->topics, key);

	for (guint i = 0; i < topics->len; i++)
		add_topic(questions, topics->pdata[i], key);
}

bool
questions_are_over(const Questions *questions)
{
	return questions->step == STEP_STUCK ||
	       (questions->step == STEP_IDLE && questions->waiting.length == 0);
}

bool
questions_have_timed_out(const Questions *questions)
{
	return questions->has_timed_out;
}

void
questions_reset(Questions *questions)
{
	g_hash_table_remove_all(questions->unproven);
	questions->has_timed_out = false;
}

bool
questions_need_line(const Questions *questions)
{
	return questions->step == STEP_DUE ? questions->n_closes > 0
	                                   : questions->step != STEP_STUCK && questions->n_open > 0;
}

/* A service has to show first that it answers such a subscription at all. */
bool
questions_is_absent(const Questions *questions, const char *key)
{
	return (terms_of(questions)->lists_retained || questions->has_answered) &&
	       g_hash_table_contains(questions->unproven, key) &&
	       get_count(questions->unproven, key) == 0;
}
