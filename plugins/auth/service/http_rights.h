/* SPDX-License-Identifier: Apache-2.0 */
/*
 * http_rights.h - asks the HTTP service whether a client may publish or subscribe
 *
 * It has no cache and no queue: each question is sent at once. A question may take several requests, one
 * after the other, so it needs one connection. login_rights.h has what the answer to a login has said.
 *
 * Threads: worker 0, unless a comment says otherwise.
 */
#pragma once

#include "common/source.h"
#include "rights/login_rights.h"
#include "service/backend.h"

/* A connection repeats its failed questions for so long. One that waits longer changes the verdict. */
#define RETRY_MS 30000

typedef struct Service HttpRights; /* reference-counted; a reload makes a new one */
typedef struct HttpAsk HttpAsk;

typedef struct {
	const char *host;           /* of rights_url, for messages */
	unsigned    cache_ms;       /* rights_cache */
	unsigned    grace_ms;       /* rights_grace */
	unsigned    rate;           /* rights_rate; 0: no limit */
	unsigned    cache_size;     /* rights_cache_size: answers for each client */
	bool        ignores_groups; /* send_group is false */

	const char         *digest; /* of all options of the source; interned */
	const ServiceTexts *texts;
} HttpRightsOptions;

typedef struct {
	const char   *client_id;
	const char   *username; /* NULL: none */
	const char   *address;  /* as vmq_client_get_address() has it */
	const char   *mount;    /* as vmq_client_get_mount() has it */
	const char   *topic;    /* with group and mount point */
	const char   *attributes, *subject, *common_name, *listener; /* as in Question */
	const char   *name_token;                                    /* as in Question */
	VmqAccessKind kind;
	uint8_t       qos;
	bool          retain;
	bool          is_review;      /* it is about a subscription or will that the session has */
	bool          is_ahead;       /* VMQ_ASK_AHEAD */
	bool          is_recheck;     /* of a subscription that delivers meanwhile */
	bool          was_granted;    /* as in Question */
	bool          needs_cause;    /* of a failure, so the answer may be RIGHTS_BAD_TOPIC */
	bool          blocks_client;  /* after a failure it is repeated without end */
	bool          asks_superuser; /* first, whether the client is a superuser */
	bool          is_superuser;   /* so far; a failure of that question leaves it one */
} RightsQuestion;

typedef enum {
	RIGHTS_ALLOW,
	RIGHTS_DENY,
	RIGHTS_SUPERUSER, /* only with asks_superuser; nothing was asked about the topic */
	RIGHTS_UNUSABLE,  /* down or slow; this was counted and logged */
	RIGHTS_UNCLEAR,   /* the same for a body that is not understood */
	RIGHTS_BAD_TOPIC, /* one of these two, while the service answers other questions (failure_probe.h) */
	RIGHTS_NOT_FOUND, /* as in VmqRuling */
	RIGHTS_MAYBE_AWAY,
} RightsAnswer;

/* `why` is NULL with RIGHTS_ALLOW, and else a static string that names the service. */
typedef void (*RightsAnswerFunc)(void *data, RightsAnswer answer, const char *why);

/* Of a source of service.h, which keeps its reference. NULL: no rights_url. Any thread. */
HttpRights *http_get_rights(const Source *source);

const HttpRightsOptions *http_rights_get_options(const HttpRights *rights); /* any thread */
HttpRights              *http_rights_ref(HttpRights *rights);               /* any thread */
void                     http_rights_unref(HttpRights *rights);

/* The lease of a superuser that the service has just confirmed. Any thread. */
SuperuserLease http_rights_make_lease(const HttpRights *rights, unsigned cache_ms);

/* Whether questions of this kind keep failing, other than by answers that are not understood. */
bool http_rights_is_down(const HttpRights *rights, VmqAccessKind kind);

/*
 * Copies the question, and holds a reference. done(data, …) is called once, but never from within this
 * function, and may ask again. The HttpAsk is freed after that.
 */
HttpAsk *http_rights_ask(HttpRights *rights, const RightsQuestion *question, RightsAnswerFunc done,
                         void *data);

/* True: it is freed, and done() is not called. False: it goes on, as with request_cancel(). Not in done(). */
bool http_rights_cancel(HttpAsk *ask);
