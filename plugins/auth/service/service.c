/* SPDX-License-Identifier: Apache-2.0 */
/* service.c - logins, questions about topics and outages, for each backend that asks a server */
#include "service/service.h"

#include "common/wall_clock.h"
#include "common/wipe.h"
#include "service/approvals.h"
#include "service/failure_probe.h"
#include "service/outage.h"
#include "service/question.h"

#include <internal/digest.h>
#include <internal/rights_service.h>
#include <vibemq/hash.h>
#include <vibemq/plugin.h>

#include <string.h>

/* The bounds of Service.own_controls. Without an entry, a bad topic may get its error later. */
#define MAX_OWN_CONTROLS  20000
#define MAX_CONTROL_BYTES 512

#define MIN_LEASE_MS 500

/* Reference-counted: the source holds one reference, and every HttpAsk holds one. */
typedef struct Service {
	Backend          *backend;
	HttpRightsOptions options;
	VmqLogLimit       log_limit;

	/* Worker 0 only. */
	Approvals   *approvals, *superusers;
	Outage       outages[N_ASK_KINDS];
	FailureProbe probe[N_ASK_KINDS];
	bool was_unclear; /* the last failure about publishing had a body that was not understood */

	char   *last_error; /* NULL: no request has failed */
	int64_t last_error_ms;
	bool    has_last_failed; /* No useful answer has come since then. */

	/* The identify_request() of the last logged failure, until the log has its end; 0: none. */
	guint logged[N_ASK_KINDS];

	/* The last two different questions about a topic that got a yes; all zero: none. */
	Question controls[N_ASK_KINDS][2];
	AskKind  last_yes; /* the kind of the newest one */

	/* The last such Question of each user, by question_name_user(). */
	GHashTable *own_controls[N_ASK_KINDS];

	/* One question for which a client waits, and its first and last failure. */
	Question blocking;
	int64_t  blocking_first_ms, blocking_last_ms; /* the latter is 0 if there is none */
} Service;

typedef struct {
	Source   source;
	Service *service;
	Checks  *checks;
} ServiceSource;

/* A question about a topic, or the data of a Check. */
struct HttpAsk {
	Service     *service;
	Question     question; /* owns its strings */
	void        *call;     /* of BackendType.send() */
	char        *identity; /* of a login, for the cache */
	bool         is_review, is_recheck, needs_cause, blocks_client;
	bool         is_certified, is_superuser;
	AskKind      topic_kind; /* follows ASK_SUPERUSER */
	size_t       group_size; /* of "$share/GROUP/" in the question's topic */
	RightsAnswer failure;    /* of its own question, while it asks a control */
	char        *user; /* question_name_user() of its own question, if that is about a topic */
	guint        key, client; /* of that question, for failure_probe.h */
	bool         is_last_control;
	RightsAnswerFunc done;
	ServiceHashFunc  on_hash; /* in its place, with Question.wants_hash */
	void            *data;
};

/* ---- questions, on worker 0 ---- */

static const ServiceTexts *
get_texts(const HttpAsk *ask)
{
	return &ask->service->backend->type->texts;
}

static void
send_question(HttpAsk *ask, AskKind kind, ReplyFunc done, void *data)
{
	Backend *backend = ask->service->backend;

	ask->question.kind = kind;
	ask->call = backend->type->send(backend, &ask->question, done, data);
}

/* A user can take any client identifier, so for topics that does not make it another sender. */
static void
note_failure(const HttpAsk *ask, bool was_sent)
{
	const Question *question = &ask->question;
	guint           sender = vmq_str_hash(question->username != NULL ? question->username : "");

	if (question->kind == ASK_LOGIN || question->was_granted)
		sender = sender * 31 + vmq_str_hash(question->client_id);
	outage_note(&ask->service->outages[question->kind], sender, ask->is_review || !was_sent,
	            vmq_now_ms());
}

static const char *const subjects[N_ASK_KINDS] = {"may connect", "is a superuser", "may publish",
                                                  "may subscribe", "may read"};

/* Returns a hash of the client and the topic, which is never 0. */
static guint
identify_request(const Question *question)
{
	const char *topic = question->about.topic != NULL ? question->about.topic : "";

	return (vmq_str_hash(question->client_id) * 31 + vmq_str_hash(topic)) | 1;
}

/* What follows for a packet depends on rights_grace and on retries, so asker.c logs that. */
static void
log_failure(const HttpAsk *ask)
{
	Service    *service = ask->service;
	AskKind     kind = ask->question.kind;
	const char *effect = ask->question.wants_hash            ? ", so the connected client stays"
	                     : ask->question.about.topic == NULL ? ", so the client is refused"
	                     : kind == ASK_SUPERUSER             ? ", so its last answer holds"
	                     : ask->is_recheck ? ", so its subscription keeps delivering"
	                                       : "";
	unsigned    n_suppressed;
	char        more[48] = "";

	if (!vmq_log_limit_allows(&service->log_limit, 10000, &n_suppressed))
		return;
	if (n_suppressed > 0)
		g_snprintf(more, sizeof(more), " (%u more since the last such line)", n_suppressed);
	service->logged[kind] = identify_request(&ask->question);
	vmq_warn("auth", "%s at %s does not say whether a client %s%s: %s%s", get_texts(ask)->name,
	         service->backend->hosts[kind], subjects[kind], effect, service->last_error, more);
}

/*
 * Logs an answer that ends a logged failure. If the server may have failed for only one client or
 * topic, answers to other requests do not end it. Call it before note_success().
 */
static void
log_recovery(const HttpAsk *ask)
{
	Service           *service = ask->service;
	const char *const *servers = service->backend->servers;
	AskKind            kind = ask->question.kind;
	bool               has_ended = false;

	for (AskKind failed = 0; failed < N_ASK_KINDS; failed++) {
		const Outage *outage = &service->outages[failed];

		if (service->logged[failed] == 0 || servers[failed] != servers[kind])
			continue;
		if (outage->was_unreachable ||
		    (failed == kind &&
		     (outage->is_general ||
		      service->logged[kind] == identify_request(&ask->question)))) {
			service->logged[failed] = 0;
			has_ended = true;
		}
	}
	if (has_ended)
		vmq_info("auth", "%s at %s works again: it has answered whether a client %s",
		         get_texts(ask)->name, service->backend->hosts[kind], subjects[kind]);
}

/* An answer also says something about the other kinds of questions to the same server. */
static void
note_success(Service *service, AskKind kind)
{
	const char *const *servers = service->backend->servers;

	service->outages[kind] = (Outage){0};
	if (servers[kind] == servers[ASK_PUBLISH] && service->outages[ASK_PUBLISH].was_unreachable)
		service->blocking_last_ms = 0;
	for (AskKind other = 0; other < N_ASK_KINDS; other++)
		if (servers[other] == servers[kind])
			outage_note_other_answer(&service->outages[other]);
}

/* Logs and counts what is not understood. */
static Verdict
read_answer(const HttpAsk *ask, const Reply *reply)
{
	Service *service = ask->service;
	AskKind  kind = ask->question.kind;
	Verdict  verdict = reply->verdict;

	service->has_last_failed = verdict.kind == VERDICT_UNCLEAR;
	if (verdict.kind != VERDICT_UNCLEAR) {
		log_recovery(ask);
		note_success(service, kind);
		return verdict;
	}
	note_failure(ask, reply->was_sent);
	service->outages[kind].was_unreachable = !reply->was_sent && verdict.doubt == NULL;
	if (kind == ASK_PUBLISH)
		service->was_unclear = verdict.doubt != NULL;
	vmq_counter_add(*service->backend->type->failures, 1);
	g_free(service->last_error);
	service->last_error = g_strdup(verdict.doubt != NULL ? verdict.doubt : reply->error);
	service->last_error_ms = vmq_now_ms();
	log_failure(ask);
	return verdict;
}

static HttpAsk *
ask_new(Service *service, const char *client_id, const char *username, const char *address)
{
	HttpAsk *ask = g_new0(HttpAsk, 1);

	ask->service = http_rights_ref(service);
	ask->question.client_id = g_strdup(client_id);
	ask->question.username = g_strdup(username);
	ask->question.address = g_strdup(address);
	return ask;
}

static void
ask_free(void *data)
{
	HttpAsk *ask = data;

	question_clear(&ask->question);
	g_free(ask->user);
	wipe_free(ask->identity);
	http_rights_unref(ask->service);
	g_free(ask);
}

static void
finish_ask(HttpAsk *ask, RightsAnswer answer, const char *why)
{
	ask->done(ask->data, answer, why);
	ask_free(ask);
}

static bool
is_same_question(const Question *control, const Question *question)
{
	return control->about.topic != NULL && question_hash(control) == question_hash(question);
}

/* Finds a control of any user that is neither the failed question nor its first control. */
static const Question *
find_second_control(const HttpAsk *ask)
{
	const Question *controls = ask->service->controls[ask->question.kind];

	for (unsigned i = 0; i < 2 && !ask->is_last_control; i++)
		if (controls[i].about.topic != NULL && question_hash(&controls[i]) != ask->key &&
		    !is_same_question(&controls[i], &ask->question))
			return &controls[i];
	return NULL;
}

/* A no proves nothing, as a service may give it without its database. */
static void
on_control_answer(void *data, const Reply *reply)
{
	HttpAsk         *ask = data;
	Service         *service = ask->service;
	AskKind          kind = ask->question.kind;
	VerdictKind      verdict = reply->verdict.kind;
	const Question  *second = find_second_control(ask);
	g_autofree char *user = question_name_user(&ask->question);

	if (verdict == VERDICT_NO && !ask->is_last_control)
		g_hash_table_remove(service->own_controls[kind], user);
	if (verdict != VERDICT_YES && second != NULL) {
		ask->is_last_control = true;
		question_copy(&ask->question, second);
		send_question(ask, kind, on_control_answer, ask);
		return;
	}
	if (verdict != VERDICT_NO)
		failure_probe_note_control(&service->probe[kind], verdict == VERDICT_YES,
		                           g_str_equal(user, ask->user) ? ask->client : 0);
	if (verdict == VERDICT_UNCLEAR)
		outage_note(&service->outages[kind], 0, true, vmq_now_ms());
	finish_ask(ask, ask->failure, get_texts(ask)->no_answer);
}

/* The topic of a control, as long as the service has allowed no other one to the user. */
#define CONTROL_TOPIC "vibemq/probe"

static void
send_control(HttpAsk *ask)
{
	const Question *own =
		g_hash_table_lookup(ask->service->own_controls[ask->question.kind], ask->user);

	if (own != NULL && !g_str_equal(own->about.topic, ask->question.about.topic)) {
		question_copy(&ask->question, own);
	} else {
		g_free((char *) ask->question.about.topic);
		ask->question.about.topic = g_strdup(CONTROL_TOPIC);
		ask->question.was_granted = false;
	}
	send_question(ask, ask->question.kind, on_control_answer, ask);
}

static void
on_control_of_404(void *data, const Reply *reply)
{
	HttpAsk *ask = data;

	if (reply->verdict.kind == VERDICT_YES)
		finish_ask(ask, RIGHTS_NOT_FOUND,
		           "the HTTP service answers 404, and says yes to others");
	else
		finish_ask(ask, RIGHTS_MAYBE_AWAY, get_texts(ask)->no_answer);
}

/* A bare 404 comes from the service itself if the same URL says yes to a control right afterwards. */
static void
send_control_of_404(HttpAsk *ask)
{
	const Service *service = ask->service;
	AskKind        own = ask->question.kind, kind = service->last_yes;

	if (g_strcmp0(service->backend->routes[kind], service->backend->routes[own]) != 0)
		kind = own;

	const Question *controls = service->controls[kind];
	const Question *other =
		&controls[kind == own && is_same_question(controls, &ask->question)];

	if (other->about.topic == NULL) {
		finish_ask(ask, RIGHTS_MAYBE_AWAY, get_texts(ask)->no_answer);
		return;
	}
	question_copy(&ask->question, other);
	send_question(ask, kind, on_control_of_404, ask);
}

/* The client may reconnect between two attempts, and each of them may take until its timeout. */
static bool
is_blocking(const Service *service)
{
	return service->blocking_last_ms != 0 &&
	       vmq_now_ms() - service->blocking_last_ms <= RETRY_MS + service->backend->timeout_ms;
}

static void
note_blocking(const HttpAsk *ask, bool blocks)
{
	Service *service = ask->service;

	if (blocks && !is_blocking(service)) {
		question_copy(&service->blocking, &ask->question);
		service->blocking_first_ms = vmq_now_ms();
	}
	if (ask->question.kind == ASK_PUBLISH &&
	    is_same_question(&service->blocking, &ask->question))
		service->blocking_last_ms = blocks ? vmq_now_ms() : 0;
}

static void
add_own_control(const HttpAsk *ask)
{
	const Question *question = &ask->question;
	GHashTable     *table = ask->service->own_controls[question->kind];
	size_t          size =
		strlen(ask->user) + strlen(question->client_id) + strlen(question->about.topic);

	size += question->attributes != NULL ? strlen(question->attributes) : 0;
	size += question->subject != NULL ? strlen(question->subject) : 0;
	size += question->name_token != NULL ? strlen(question->name_token) : 0;
	if (size > MAX_CONTROL_BYTES)
		return;
	if (g_hash_table_size(table) >= MAX_OWN_CONTROLS)
		g_hash_table_remove_all(table);

	Question *copy = g_new0(Question, 1);

	question_copy(copy, question);
	g_hash_table_replace(table, g_strdup(ask->user), copy);
}

static void
note_topic_answer(const HttpAsk *ask, bool is_yes)
{
	const Question *question = &ask->question;
	Question       *controls = ask->service->controls[question->kind];

	note_blocking(ask, false);
	if (is_yes) {
		ask->service->last_yes = question->kind;
		add_own_control(ask);
	}
	failure_probe_note_answer(&ask->service->probe[question->kind], question_hash(question),
	                          is_yes);
	if (!is_yes || is_same_question(&controls[0], question))
		return;
	question_clear(&controls[1]);
	controls[1] = controls[0];
	controls[0] = (Question){0};
	question_copy(&controls[0], question);
}

static void
handle_topic_failure(HttpAsk *ask, RightsAnswer failure)
{
	FailureProbe *probe = &ask->service->probe[ask->question.kind];
	ProbeResult   state = PROBE_UNPROVEN;

	ask->failure = failure;
	ask->key = question_hash(&ask->question);
	ask->client = vmq_str_hash(ask->user) * 31 + vmq_str_hash(ask->question.client_id);
	if (ask->needs_cause)
		state = failure_probe_note_failure(probe, ask->key, ask->client, vmq_now_ms());
	if (ask->blocks_client)
		note_blocking(ask, state != PROBE_BAD_TOPIC);
	if (state == PROBE_NEEDS_CONTROL)
		send_control(ask);
	else if (state == PROBE_BAD_TOPIC)
		finish_ask(ask, RIGHTS_BAD_TOPIC, get_texts(ask)->bad_topic);
	else
		finish_ask(ask, failure, get_texts(ask)->no_answer);
}

static void
on_topic_answer(void *data, const Reply *reply)
{
	HttpAsk    *ask = data;
	Verdict     verdict = read_answer(ask, reply);
	VerdictKind kind = verdict.kind;

	if (verdict.is_bare_404 && ask->is_review) {
		send_control_of_404(ask);
		return;
	}
	if (kind == VERDICT_UNCLEAR) {
		handle_topic_failure(ask, verdict.doubt != NULL ? RIGHTS_UNCLEAR : RIGHTS_UNUSABLE);
		return;
	}
	note_topic_answer(ask, kind == VERDICT_YES);
	if (kind == VERDICT_YES && ask->question.kind == ASK_SUBSCRIBE &&
	    ask->service->backend->asks_reads) {
		g_autofree char *filter = (char *) ask->question.about.topic;

		/* This question stands for those about the messages, whose topics have no group. */
		ask->question.about.topic = g_strdup(filter + ask->group_size);
		send_question(ask, ASK_READ, on_topic_answer, ask);
		return;
	}
	if (kind == VERDICT_YES)
		finish_ask(ask, RIGHTS_ALLOW, NULL);
	else
		finish_ask(ask, RIGHTS_DENY,
		           reply->why != NULL ? reply->why : get_texts(ask)->denies);
}

static void
on_superuser_answer(void *data, const Reply *reply)
{
	HttpAsk    *ask = data;
	VerdictKind kind = read_answer(ask, reply).kind;

	if (kind == VERDICT_YES || (kind == VERDICT_UNCLEAR && ask->is_superuser))
		finish_ask(ask, RIGHTS_SUPERUSER, NULL);
	else
		send_question(ask, ask->topic_kind, on_topic_answer, ask);
}

/* It is shorter than the period of rechecks, so that each of their passes renews it. */
SuperuserLease
http_rights_make_lease(const HttpRights *rights, unsigned cache_ms)
{
	return (SuperuserLease){rights, vmq_now_ms() + MAX(cache_ms / 2, MIN_LEASE_MS), false};
}

HttpAsk *
http_rights_ask(HttpRights *rights, const RightsQuestion *question, RightsAnswerFunc done,
                void *data)
{
	HttpAsk *ask = ask_new(rights, question->client_id, question->username, question->address);
	bool     is_publish = question->kind == VMQ_ACCESS_PUBLISH;
	size_t   group = rights_measure_group(question->kind, question->topic);
	GString *topic = g_string_new(question->topic);

	if (rights->backend->traits->hides_mount &&
	    g_str_has_prefix(topic->str + group, question->mount))
		g_string_erase(topic, (gssize) group, (gssize) strlen(question->mount));
	if (rights->backend->traits->sends_group && !rights->options.ignores_groups)
		ask->group_size = group;
	else
		g_string_erase(topic, 0, (gssize) group);
	ask->question.was_granted = question->was_granted;
	ask->question.mount = g_strdup(question->mount);
	ask->question.attributes = g_strdup(question->attributes);
	ask->question.subject = g_strdup(question->subject);
	ask->question.common_name = g_strdup(question->common_name);
	ask->question.name_token = g_strdup(question->name_token);
	ask->question.listener = question->listener;
	ask->question.about = (VerdictTopic){g_string_free(topic, FALSE), question->qos,
	                                     is_publish && question->retain};
	ask->user = question_name_user(&ask->question);
	ask->is_review = question->is_review;
	ask->is_recheck = question->is_recheck;
	ask->needs_cause = question->needs_cause;
	ask->blocks_client = question->blocks_client;
	ask->done = done;
	ask->data = data;
	ask->is_superuser = question->is_superuser;
	ask->topic_kind = is_publish ? ASK_PUBLISH : ASK_SUBSCRIBE;
	if (question->asks_superuser)
		send_question(ask, ASK_SUPERUSER, on_superuser_answer, ask);
	else
		send_question(ask, ask->topic_kind, on_topic_answer, ask);
	return ask;
}

bool
http_rights_is_down(const HttpRights *rights, VmqAccessKind kind)
{
	return outage_is_lasting(
		       &rights->outages[kind == VMQ_ACCESS_PUBLISH ? ASK_PUBLISH : ASK_SUBSCRIBE],
		       vmq_now_ms()) &&
	       !rights->was_unclear;
}

static bool
cancel_question(const HttpAsk *ask)
{
	return ask->service->backend->type->cancel(ask->call);
}

bool
http_rights_cancel(HttpAsk *ask)
{
	if (!cancel_question(ask))
		return false;
	ask_free(ask);
	return true;
}

/* ---- logins ---- */

/* The cache has no room for rules, and does not know when a yes ends. */
static void
let_in(Check *check, bool is_superuser)
{
	const HttpAsk *ask = check->data;

	if (ask->identity != NULL && check->client_data == NULL && check->valid_ms == 0)
		approvals_add(is_superuser ? ask->service->superusers : ask->service->approvals,
		              ask->identity, vmq_now_ms());
	if (is_superuser)
		check->client_data = login_rights_make_superuser(check->client_data);
	if (is_superuser && ask->service->backend->leases_superusers)
		*login_rights_get_lease(check->client_data) =
			http_rights_make_lease(ask->service, ask->service->options.cache_ms);
	check_finish(check, VMQ_REASON_SUCCESS, NULL);
}

/*
 * A certificate suffices if the service abstains, unless the client would miss its mount point. That
 * is not cached, since a client without a certificate can cause the same question.
 */
static void
finish_after_no(Check *check, const Reply *reply)
{
	const HttpAsk *ask = check->data;
	VmqReason      reason = check->username != NULL ? VMQ_REASON_BAD_USER_NAME_OR_PASSWORD
	                                                : VMQ_REASON_NOT_AUTHORIZED;

	if (!ask->is_certified)
		check_finish(check, reason,
		             reply->why != NULL ? reply->why : get_texts(ask)->says_no);
	else if (reply->verdict.abstains && !ask->service->backend->gives_mounts)
		check_finish(check, VMQ_REASON_SUCCESS, NULL);
	else
		check_finish(
			check, VMQ_REASON_NOT_AUTHORIZED,
			"TLS has identified it, but the HTTP service says no (check_certified)");
}

static void
on_login_answer(void *data, const Reply *reply)
{
	Check         *check = data;
	HttpAsk       *ask = check->data;
	const Backend *backend = ask->service->backend;
	int64_t        now_s = g_get_real_time() / G_USEC_PER_SEC;
	Verdict        verdict = read_answer(ask, reply);

	check->took_us = reply->took_us;
	if (ask->question.kind == ASK_LOGIN)
		check->client_data = verdict.rights;
	else
		login_rights_free(verdict.rights);
	if (verdict.expires_s != 0 && check->valid_ms == 0)
		check->valid_ms = CLAMP(verdict.expires_s - now_s, 1, (int64_t) INT32_MAX) * 1000;
	if (verdict.kind == VERDICT_UNCLEAR)
		check_finish(check, VMQ_REASON_SERVER_UNAVAILABLE, get_texts(ask)->no_answer);
	else if (ask->question.kind == ASK_SUPERUSER)
		let_in(check, verdict.kind == VERDICT_YES);
	else if (verdict.kind == VERDICT_NO)
		finish_after_no(check, reply);
	else if (verdict.expires_s != 0 && !wall_clock_is_set(now_s))
		check_finish(check, VMQ_REASON_SERVER_UNAVAILABLE, WALL_CLOCK_UNSET);
	else if (backend->routes[ASK_SUPERUSER] != NULL)
		send_question(ask, ASK_SUPERUSER, on_login_answer, check);
	else
		let_in(check, verdict.is_superuser && backend->routes[ASK_PUBLISH] != NULL);
}

static bool
is_approved(Check *check)
{
	HttpAsk       *ask = check->data;
	const Backend *backend = ask->service->backend;

	if (ask->identity == NULL)
		ask->identity = backend->type->identify(backend, &ask->question);
	if (!approvals_have(ask->service->superusers, ask->identity, vmq_now_ms()))
		return approvals_have(ask->service->approvals, ask->identity, vmq_now_ms());
	check->client_data = login_rights_make_superuser(NULL);
	return true;
}

static void
start(Check *check)
{
	send_question(check->data, ASK_LOGIN, on_login_answer, check);
}

static bool
cancel(Check *check)
{
	return cancel_question(check->data);
}

/* ---- the source ---- */

static void
clear_service(void *data)
{
	Service *service = data;

	approvals_free(service->approvals);
	approvals_free(service->superusers);
	for (unsigned kind = 0; kind < N_ASK_KINDS; kind++) {
		failure_probe_clear(&service->probe[kind]);
		g_clear_pointer(&service->own_controls[kind], g_hash_table_unref);
		question_clear(&service->controls[kind][0]);
		question_clear(&service->controls[kind][1]);
	}
	question_clear(&service->blocking);
	g_free(service->last_error);
	service->backend->type->free(service->backend);
}

HttpRights *
http_rights_ref(HttpRights *rights)
{
	return g_atomic_rc_box_acquire(rights);
}

void
http_rights_unref(HttpRights *rights)
{
	g_atomic_rc_box_release_full(rights, clear_service);
}

HttpRights *
http_get_rights(const Source *source)
{
	Service *service = ((const ServiceSource *) source)->service;

	return service->backend->routes[ASK_PUBLISH] != NULL ? service : NULL;
}

Checks *
http_get_checks(const Source *source)
{
	return ((const ServiceSource *) source)->checks;
}

const char *
http_find_outage(const Source *source)
{
	const Service *service = ((const ServiceSource *) source)->service;

	for (AskKind kind = 0; kind < N_ASK_KINDS; kind++)
		if (outage_is_lasting(&service->outages[kind], vmq_now_ms()))
			return service->backend->hosts[kind];
	return NULL;
}

void
service_put_last_error(const Source *source, VmqAnswer *answer)
{
	const Service *service = ((const ServiceSource *) source)->service;

	if (service->last_error == NULL)
		return;
	vmq_answer_number(answer, "error_ago_s", (vmq_now_ms() - service->last_error_ms) / 1000);
	vmq_answer_text(answer, "last_error", service->last_error);
	if (service->has_last_failed)
		vmq_answer_switch(answer, "last_request_failed", true);
}

char *
http_describe_blocked(const Source *source)
{
	const Service *service = ((const ServiceSource *) source)->service;

	if (!is_blocking(service) ||
	    service->blocking_last_ms - service->blocking_first_ms < RETRY_MS)
		return NULL;

	g_autofree char *text = g_strdup_printf(
		"client %.120s waits, because %s keeps failing for its topic %.200s",
		service->blocking.client_id, service->backend->type->texts.name,
		service->blocking.about.topic);

	return g_utf8_make_valid(text, -1);
}

const Backend *
service_get_backend(const Source *source)
{
	return ((const ServiceSource *) source)->service->backend;
}

const FormTraits *
http_get_traits(const Source *source)
{
	return service_get_backend(source)->traits;
}

const HttpRightsOptions *
http_rights_get_options(const HttpRights *rights)
{
	return &rights->options;
}

unsigned
service_get_cache_ms(const Source *source)
{
	return ((const ServiceSource *) source)->service->options.cache_ms;
}

HttpAsk *
service_make_query(const Source *source, const VmqClient *client)
{
	Service *service = ((const ServiceSource *) source)->service;
	HttpAsk *ask = ask_new(service, vmq_client_get_id(client), vmq_client_get_username(client),
	                       vmq_client_get_address(client));
	GString *mount = g_string_new(vmq_client_get_mount(client));

	if (ask->question.username != NULL)
		g_string_replace(mount, "%u", ask->question.username, 0);
	ask->question.mount = g_string_free(mount, FALSE);
	if (service->backend->sends_certificate) {
		ask->question.subject = vmq_client_format_subject(client);
		ask->question.common_name = vmq_client_format_common_name(client);
	}
	ask->question.listener = vmq_client_get_listener(client);
	ask->is_certified = vmq_client_is_certified(client);
	ask->question.is_clean_start = vmq_client_is_clean_start(client);
	return ask;
}

void
service_free_query(HttpAsk *ask)
{
	ask_free(ask);
}

static void
on_hash_answer(void *data, const Reply *reply)
{
	HttpAsk *ask = data;

	ask->on_hash(ask->data, read_answer(ask, reply).kind, reply->hash);
	ask_free(ask);
}

void
service_send_query(HttpAsk *ask, ServiceHashFunc done, void *data)
{
	ask->question.wants_hash = ask->is_review = true;
	ask->on_hash = done;
	ask->data = data;
	send_question(ask, ASK_LOGIN, on_hash_answer, ask);
}

static VmqVerdict
on_connect(Source *source, VmqConnect *connect, VmqTicket ticket)
{
	const ServiceSource *own = (const ServiceSource *) source;
	const Backend       *backend = own->service->backend;
	VmqBytes             password = vmq_client_get_password(connect);
	const char          *fault = backend->type->find_password_fault(backend, &password);

	if (backend->routes[ASK_LOGIN] == NULL)
		return VMQ_NEXT;
	if (fault != NULL && !vmq_client_is_certified(connect->client))
		return source_deny(connect, VMQ_REASON_BAD_USER_NAME_OR_PASSWORD, fault);

	HttpAsk *ask = service_make_query(source, connect->client);

	if (fault == NULL)
		ask->question.password = g_strndup((const char *) password.data, password.size);
	return checks_add(
		own->checks,
		&(Check){.is_approved = backend->type->identify != NULL ? is_approved : NULL,
	                 .start = start,
	                 .cancel = cancel,
	                 .data = ask,
	                 .free_data = ask_free,
	                 .free_client_data = login_rights_free},
		connect, ticket);
}

/* For a service that only gives rights. A source without this function might know every name. */
static const char *
find_no_hash(G_GNUC_UNUSED const Source *source, G_GNUC_UNUSED const char *username)
{
	return NULL;
}

static void
on_free(Source *source)
{
	ServiceSource *own = (ServiceSource *) source;

	checks_free(own->checks);
	http_rights_unref(own->service);
	g_free(own);
}

Source *
service_new(Backend *backend, const VmqConf *conf, const CheckLimits *limits)
{
	ServiceSource   *own = g_new0(ServiceSource, 1);
	Service         *service = g_atomic_rc_box_new0(Service);
	g_autofree char *digest = vmq_digest_section(conf, "*");

	service->backend = backend;
	service->approvals = approvals_new(backend->login_cache_ms);
	service->superusers = approvals_new(backend->login_cache_ms);
	for (AskKind kind = 0; kind < N_ASK_KINDS; kind++)
		service->own_controls[kind] =
			g_hash_table_new_full(vmq_str_hash, g_str_equal, g_free, question_free);
	service->options = (HttpRightsOptions){
		.host = backend->hosts[ASK_PUBLISH],
		.digest = g_intern_string(digest),
		.texts = &backend->type->texts,
		.cache_ms = (unsigned) vmq_conf_get_int(conf, "rights_cache"),
		.grace_ms = (unsigned) vmq_conf_get_int(conf, "rights_grace"),
		.rate = (unsigned) vmq_conf_get_int(conf, "rights_rate"),
		.cache_size = (unsigned) vmq_conf_get_int(conf, "rights_cache_size"),
		.ignores_groups = backend->ignores_groups,
	};
	own->source = (Source){.connect = on_connect, .free = on_free};
	if (backend->routes[ASK_LOGIN] == NULL)
		own->source.find_hash = find_no_hash;
	own->service = service;
	own->checks = checks_new((unsigned) vmq_conf_get_int(conf, "max_connections"), limits);
	return &own->source;
}
