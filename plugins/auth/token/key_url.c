/* SPDX-License-Identifier: Apache-2.0 */
#include "token/key_url.h"

#include "common/requests.h"

#include <vibemq/plugin.h>
#include <vibemq/registry.h>

#include <stdatomic.h>
#include <string.h>

#define MAX_ANSWER (256u << 10)

/* Verifying a token takes up to a millisecond, and thousands may have waited for the keys. */
#define TOKENS_PER_TURN 32u

typedef enum {
	STATE_NEW,
	STATE_IDLE,
	STATE_REFRESHING, /* a fetch that the time has caused */
	STATE_ASKED,      /* one that a client has caused; the pause follows it */
	STATE_FREED,      /* calls and a request that cannot be cancelled may still refer to it */
} State;

/* Reference-counted: the owner, the request and each call to worker 0 hold a reference. */
struct KeyUrl {
	RequestTarget target;
	unsigned      refresh_ms, pause_ms;

	_Atomic(Keys *) keys;
	atomic_uint     n_sets; /* grows after `keys` were replaced */
	atomic_bool     is_paused, is_failing;

	/* Worker 0 only. */
	State       state;
	Requests   *requests;
	Request    *request;
	VmqTimer   *refresh, *pause;
	GArray     *waiting; /* of VmqTicket */
	GBytes     *content; /* from which `keys` were made; NULL: they are inherited, or none */
	VmqLogLimit log_limit;
};

typedef struct {
	KeyUrl   *url;
	VmqTicket ticket;
	unsigned  n_sets; /* of the KeyUrl, when the client's keys were still the present ones */
} Call;

static GSList *all; /* every KeyUrl that is not freed, the newest first */

static struct {
	VmqCounter fetches, failures, refusals;
} counters;

static void
clear(void *data)
{
	KeyUrl *url = data;

	request_target_clear(&url->target);
	keys_free(atomic_load(&url->keys));
	g_array_unref(url->waiting);
	g_clear_pointer(&url->content, g_bytes_unref);
}

static void
release(KeyUrl *url)
{
	g_atomic_rc_box_release_full(url, clear);
}

static void
ask_again(VmqTicket ticket)
{
	vmq_ticket_answer(ticket, VMQ_PENDING, VMQ_REASON_SUCCESS, NULL, NULL);
}

static void
free_tickets(void *tickets)
{
	g_array_unref(tickets);
}

static void
ask_some_again(void *data)
{
	GArray  *tickets = data;
	unsigned n = MIN(tickets->len, TOKENS_PER_TURN);

	for (unsigned i = 0; i < n; i++)
		ask_again(g_array_index(tickets, VmqTicket, i));
	if (n < tickets->len)
		vmq_invoke(0, ask_some_again, g_array_remove_range(tickets, 0, n), free_tickets);
	else
		free_tickets(tickets);
}

static void
end_waiting(KeyUrl *url)
{
	ask_some_again(url->waiting);
	url->waiting = g_array_new(FALSE, FALSE, sizeof(VmqTicket));
}

/* ---- fetching ---- */

static void
free_keys(void *keys)
{
	keys_free(keys);
}

static bool
take_keys(KeyUrl *url, VmqBytes body, GError **error)
{
	g_autoptr(GBytes) content = g_bytes_new(body.data, body.size);
	g_autoptr(Keys) keys = keys_new();

	if (url->content != NULL && g_bytes_equal(url->content, content))
		return true;
	if (!keys_add_public_set(keys, body, "its answer", error))
		return false;
	for (unsigned i = 0; i < keys_get_doubts(keys)->len; i++)
		vmq_warn("auth", "keys from %s: %s", url->target.host,
		         (const char *) keys_get_doubts(keys)->pdata[i]);
	if (keys_count(keys) > 0)
		vmq_info("auth", "fetched keys for tokens from %s: keys=%u", url->target.host,
		         keys_count(keys));
	else
		vmq_warn("auth", "%s has no key that can be used, so its tokens are refused",
		         url->target.host);
	g_clear_pointer(&url->content, g_bytes_unref);
	url->content = g_steal_pointer(&content);
	vmq_retire(atomic_exchange(&url->keys, g_steal_pointer(&keys)), free_keys);
	url->n_sets++;
	vmq_review_sessions();
	return true;
}

static void
take_answer(KeyUrl *url, unsigned status, VmqBytes body, const char *error)
{
	g_autoptr(GError) fault = NULL;
	g_autofree char *other = g_strdup_printf("it answered with status %u", status);
	bool             is_good = status == 200 && take_keys(url, body, &fault);

	if (!is_good) {
		vmq_counter_add(counters.failures, 1);
		vmq_log_limited(&url->log_limit, 60000, VMQ_LOG_WARN, "auth",
		                "cannot fetch the keys for tokens from %s, so %s: %s",
		                url->target.host,
		                keys_count(atomic_load(&url->keys)) > 0 ? "the old ones stay in use"
		                                                        : "its tokens are refused",
		                fault != NULL ? fault->message
		                : status != 0 ? other
		                              : error);
	}
	if (atomic_exchange(&url->is_failing, !is_good) && is_good)
		vmq_info("auth", "%s answers with keys again", url->target.host);
	if (url->state == STATE_ASKED) {
		atomic_store(&url->is_paused, true);
		vmq_timer_set(url->pause, url->pause_ms);
	}
	url->state = STATE_IDLE;
	vmq_timer_set(url->refresh,
	              is_good ? url->refresh_ms : MIN(url->refresh_ms, url->pause_ms));
	end_waiting(url);
}

static void
on_answer(void *data, unsigned status, VmqBytes body, const char *error)
{
	KeyUrl *url = data;

	url->request = NULL;
	if (url->state == STATE_FREED)
		requests_free(url->requests);
	else
		take_answer(url, status, body, error);
	release(url);
}

static void
fetch(KeyUrl *url, State cause)
{
	g_assert(url->state == STATE_IDLE);
	url->state = cause;
	vmq_timer_stop(url->refresh);
	vmq_counter_add(counters.fetches, 1);
	url->request = requests_post(url->requests, &url->target, NULL, on_answer,
	                             g_atomic_rc_box_acquire(url));
}

static void
on_refresh(void *data)
{
	fetch(data, STATE_REFRESHING);
}

static void
on_pause_end(void *data)
{
	KeyUrl *url = data;

	atomic_store(&url->is_paused, false);
}

void
key_url_start_all(void)
{
	counters.fetches = vmq_counter_register("vibemq_auth_key_fetches_total",
	                                        "Requests for the keys of tokens");
	counters.failures = vmq_counter_register("vibemq_auth_key_fetches_failed_total",
	                                         "Requests for keys that left the old ones in use");
	counters.refusals =
		vmq_counter_register("vibemq_auth_key_fetches_skipped_total",
	                             "Tokens that no key verified during the pause of min_refresh");
	for (GSList *at = all; at != NULL; at = at->next) {
		KeyUrl *url = at->data;

		if (url->state != STATE_NEW)
			continue;
		url->state = STATE_IDLE;
		url->requests = requests_new();
		url->refresh = vmq_timer_new(on_refresh, url);
		url->pause = vmq_timer_new(on_pause_end, url);
		fetch(url, STATE_REFRESHING);
	}
}

/* ---- clients ---- */

static void
call_free(void *data)
{
	Call *call = data;

	release(call->url);
	g_free(call);
}

static void
on_call(void *data)
{
	Call   *call = data;
	KeyUrl *url = call->url;

	g_assert(url->state != STATE_NEW);
	if (url->state == STATE_FREED || atomic_load(&url->is_paused) ||
	    call->n_sets != url->n_sets) {
		ask_again(call->ticket);
	} else {
		g_array_append_val(url->waiting, call->ticket);
		if (url->state == STATE_IDLE)
			fetch(url, STATE_ASKED);
	}
	call_free(call);
}

bool
key_url_wait(KeyUrl *url, const Keys *tried, VmqTicket ticket)
{
	/* In this order: a fetch replaces the keys before it counts them and begins the pause. */
	bool     is_paused = atomic_load(&url->is_paused);
	unsigned n_sets = url->n_sets;

	if (tried != atomic_load(&url->keys)) {
		ask_again(ticket);
		return true;
	}
	if (is_paused) {
		vmq_counter_add(counters.refusals, 1);
		return false;
	}

	Call call = {g_atomic_rc_box_acquire(url), ticket, n_sets};

	vmq_invoke(0, on_call, g_memdup2(&call, sizeof(call)), call_free);
	return true;
}

const Keys *
key_url_get_keys(KeyUrl *url)
{
	return atomic_load(&url->keys);
}

bool
key_url_may_have(KeyUrl *url, uint32_t digest)
{
	bool has_fetched = url->n_sets > 0; /* first, as it grows after the keys were replaced */
	const Keys *keys = atomic_load(&url->keys);

	return keys_have(keys, digest) || (!has_fetched && keys_count(keys) == 0);
}

bool
key_url_is_failing(KeyUrl *url)
{
	return atomic_load(&url->is_failing);
}

/* ---- options ---- */

bool
key_url_is_meant(const VmqConf *conf)
{
	const char *keys = vmq_conf_get_string(conf, "keys");

	return keys != NULL && g_regex_match_simple("^[a-z]+://", keys, G_REGEX_CASELESS, 0);
}

/* Those from before a reload, if they came from the same place. */
static Keys *
inherit_keys(const RequestTarget *target)
{
	for (GSList *at = all; at != NULL; at = at->next) {
		KeyUrl *other = at->data;
		GBytes *ca = other->target.ca;

		if (other->state != STATE_NEW && strcmp(other->target.url, target->url) == 0 &&
		    (ca != NULL && target->ca != NULL ? g_bytes_equal(ca, target->ca)
		                                      : ca == target->ca))
			return keys_ref(atomic_load(&other->keys));
	}
	return keys_new();
}

KeyUrl *
key_url_new(const VmqConf *conf, GError **error)
{
	KeyUrl *url = g_atomic_rc_box_new0(KeyUrl);

	url->waiting = g_array_new(FALSE, FALSE, sizeof(VmqTicket));
	if (!request_target_read(&url->target, conf, "keys", error)) {
		release(url);
		return NULL;
	}
	url->target.timeout_ms = (unsigned) vmq_conf_get_int(conf, "timeout");
	url->target.max_answer = MAX_ANSWER;
	url->refresh_ms = (unsigned) vmq_conf_get_int(conf, "refresh");
	url->pause_ms = (unsigned) vmq_conf_get_int(conf, "min_refresh");
	atomic_store(&url->keys, inherit_keys(&url->target));
	all = g_slist_prepend(all, url);
	return url;
}

void
key_url_free(KeyUrl *url)
{
	if (url == NULL)
		return;
	all = g_slist_remove(all, url);
	url->state = STATE_FREED;
	end_waiting(url);
	vmq_timer_free(url->refresh);
	vmq_timer_free(url->pause);
	if (url->request != NULL && request_cancel(url->request)) {
		url->request = NULL;
		g_atomic_rc_box_release(url); /* that of the request, which is not the last one */
	}
	if (url->request == NULL)
		requests_free(url->requests);
	release(url);
}

void
key_url_warn(const VmqConf *conf)
{
	RequestTarget target = {0};

	if (request_target_read(&target, conf, "keys", NULL) && !request_target_is_private(&target))
		vmq_warn("auth",
		         "whoever is on the way to %s can replace the keys for tokens: use https",
		         target.host);
	request_target_clear(&target);
}
