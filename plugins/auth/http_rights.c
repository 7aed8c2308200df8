/* SPDX-License-Identifier: Apache-2.0 */
#include "http_rights.h"

#include "http.h"

#include <vibemq/plugin.h>

struct HttpRights {
	HttpRightsOptions options;
	Form             *form;
	RequestTarget     publish, subscribe;
	VmqLogLimit       log_limit;
	Requests         *requests; /* NULL before the first request */
};

struct HttpAsk {
	HttpRights      *rights;
	Question         question; /* owns its strings */
	Request         *request;
	RightsAnswerFunc done;
	void            *data;
};

/* ---- one question ---- */

static void on_answer(void *data, unsigned status, VmqBytes body, const char *error);

static const RequestTarget *
get_target(const HttpAsk *ask)
{
	return ask->question.kind == ASK_PUBLISH ? &ask->rights->publish : &ask->rights->subscribe;
}

static void
send_request(HttpAsk *ask)
{
	HttpRights    *rights = ask->rights;
	RequestContent content = form_write(rights->form, &ask->question);

	if (rights->requests == NULL)
		rights->requests = requests_new();
	ask->request = requests_post(rights->requests, get_target(ask), &content, on_answer, ask);
}

static void
ask_free(HttpAsk *ask)
{
	g_free((char *) ask->question.client_id);
	g_free((char *) ask->question.username);
	g_free((char *) ask->question.address);
	g_free((char *) ask->question.about.topic);
	http_rights_unref(ask->rights);
	g_free(ask);
}

static void
on_answer(void *data, unsigned status, VmqBytes body, const char *error)
{
	HttpAsk    *ask = data;
	HttpRights *rights = ask->rights;
	Verdict     verdict = form_read(rights->form, &ask->question, status, body,
	                                g_get_real_time() / G_USEC_PER_SEC);

	if (verdict.kind == VERDICT_YES && ask->question.kind == ASK_SUBSCRIBE &&
	    form_has(rights->form, ASK_READ)) {
		ask->question.kind = ASK_READ;
		send_request(ask);
		return;
	}
	if (verdict.kind == VERDICT_YES) {
		ask->done(ask->data, RIGHTS_ALLOW, NULL);
	} else if (verdict.kind == VERDICT_NO) {
		ask->done(ask->data, RIGHTS_DENY,
		          ask->question.kind == ASK_READ ? "the HTTP service does not let it read"
		                                         : "the HTTP service denies it");
	} else {
		g_autofree char *why = http_note_failure(&verdict, status, error);

		vmq_log_limited(
			&rights->log_limit, 10000, VMQ_LOG_WARN, "auth",
			"the HTTP service at %s does not say whether a client may %s, so it "
			"is not allowed for now: %s",
			get_target(ask)->host,
			ask->question.kind == ASK_PUBLISH ? "publish" : "subscribe", why);
		ask->done(ask->data, RIGHTS_UNUSABLE, "no useful answer from the HTTP service");
	}
	ask_free(ask);
}

HttpAsk *
http_rights_ask(HttpRights *rights, const RightsQuestion *question, RightsAnswerFunc done,
                void *data)
{
	HttpAsk *ask = g_new0(HttpAsk, 1);
	bool     is_publish = question->kind == VMQ_ACCESS_PUBLISH;

	ask->rights = http_rights_ref(rights);
	ask->question = (Question){.kind = is_publish ? ASK_PUBLISH : ASK_SUBSCRIBE,
	                           .client_id = g_strdup(question->client_id),
	                           .username = g_strdup(question->username),
	                           .address = g_strdup(question->address),
	                           .about = {.topic = g_strdup(question->topic),
	                                     .qos = question->qos,
	                                     .retain = is_publish && question->retain}};
	ask->done = done;
	ask->data = data;
	send_request(ask);
	return ask;
}

bool
http_rights_cancel(HttpAsk *ask)
{
	if (!request_cancel(ask->request))
		return false;
	ask_free(ask);
	return true;
}

/* ---- the service ---- */

HttpRights *
http_rights_new(const VmqConf *conf, Form *form, GError **error)
{
	HttpRights *rights = g_atomic_rc_box_new0(HttpRights);
	const char *subscribe =
		vmq_conf_has(conf, "subscribe_url") ? "subscribe_url" : "rights_url";

	rights->form = form_ref(form);
	if (!http_read_target(&rights->publish, conf, "rights_url", error) ||
	    !http_read_target(&rights->subscribe, conf, subscribe, error)) {
		http_rights_unref(rights);
		return NULL;
	}
	rights->options = (HttpRightsOptions){
		.host = rights->publish.host,
		.cache_ms = (unsigned) vmq_conf_get_int(conf, "rights_cache"),
		.rate = (unsigned) vmq_conf_get_int(conf, "rights_rate"),
		.cache_size = (unsigned) vmq_conf_get_int(conf, "rights_cache_size"),
		.timeout_ms = rights->publish.timeout_ms,
		.max_connections = (unsigned) vmq_conf_get_int(conf, "max_connections")};
	return rights;
}

const HttpRightsOptions *
http_rights_get_options(const HttpRights *rights)
{
	return &rights->options;
}

HttpRights *
http_rights_ref(HttpRights *rights)
{
	return g_atomic_rc_box_acquire(rights);
}

static void
clear(void *data)
{
	HttpRights *rights = data;

	requests_free(rights->requests);
	request_target_clear(&rights->publish);
	request_target_clear(&rights->subscribe);
	form_unref(rights->form);
}

void
http_rights_unref(HttpRights *rights)
{
	g_atomic_rc_box_release_full(rights, clear);
}
