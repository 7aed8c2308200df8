/* SPDX-License-Identifier: Apache-2.0 */
/*
 * backend.h - how a service (service.h) reaches its server
 *
 * A backend sends one question and reads its verdict. It has no cache, no queue and no retries after a pause.
 * The service never has more than max_connections questions open.
 *
 * Threads: worker 0, unless a comment says otherwise. The members of Backend never change.
 */
#pragma once

#include "service/forms.h"

#include <vibemq/metrics.h>

/* Static strings that name the server. They outlive the backend, as the reasons of refusals must. */
typedef struct {
	const char *name, *short_name, *manual;
	const char *no_answer, *says_no, *denies, *bad_topic;
	const char *is_down, *is_crowded, *is_asked_again, *was_removed, *remedy;
} ServiceTexts;

#define SERVICE_TEXTS(NAME, SHORT_NAME, MANUAL)                                                    \
	{                                                                                          \
		.name = (NAME), .short_name = (SHORT_NAME), .manual = (MANUAL),                    \
		.no_answer = "a request to " NAME " has failed", .says_no = NAME " says no",       \
		.denies = NAME " denies it", .bad_topic = NAME " works, but fails for this topic", \
		.is_down = NAME " is down", .is_crowded = "too many questions wait for " NAME,     \
		.is_asked_again = NAME " is asked again",                                          \
		.was_removed = "a reload has removed " NAME,                                       \
		.remedy = "repair " SHORT_NAME "; the broker's log says how it fails"              \
	}

#define HTTP_TEXTS SERVICE_TEXTS("the HTTP service", "the service", "vibemq-auth-http(7)")

typedef struct {
	Verdict     verdict;
	const char *why;     /* with VERDICT_NO: a static string; NULL: that of ServiceTexts */
	int64_t     took_us; /* as in Check */
	const char *hash;    /* the user's, with VERDICT_YES to Question.wants_hash */

	/* With VERDICT_UNCLEAR. */
	const char *error;    /* for operators, if the verdict has no `doubt`; without secrets */
	bool        was_sent; /* false: the question did not reach the server */
} Reply;

/* `reply` is valid during the call. The function may send the next question, or free the backend. */
typedef void (*ReplyFunc)(void *data, const Reply *reply);

typedef struct Backend Backend;

typedef struct {
	ServiceTexts      texts;
	const VmqCounter *failures; /* counts the replies with VERDICT_UNCLEAR */

	/* The health status shows its outages also if it is only asked about logins. */
	bool reports_logins;

	/*
	 * Returns a handle for cancel(). Calls done() once, but never from within this function. The question
	 * stays valid and unchanged until then.
	 */
	void *(*send)(Backend *backend, const Question *question, ReplyFunc done, void *data);

	/* True: done() is not called. False: the question goes on. */
	bool (*cancel)(void *call);

	/* Returns the key of a login in the cache, to be freed. NULL in the table: logins are not cached. */
	char *(*identify)(const Backend *backend, const Question *question);

	/* Why a login with this password is refused without a question; NULL: it is not. Any thread. */
	const char *(*find_password_fault)(const Backend *backend, const VmqBytes *password);

	void (*free)(Backend *backend); /* no question is open */
} BackendType;

/* The first member of a backend's own structure. */
struct Backend {
	const BackendType *type;
	const FormTraits  *traits;
	const char        *routes[N_ASK_KINDS];  /* the URL or query; NULL: that is not asked */
	const char        *hosts[N_ASK_KINDS];   /* for messages */
	const char        *servers[N_ASK_KINDS]; /* equal pointers, also NULL, mean one server */
	unsigned           timeout_ms, login_cache_ms;
	bool               asks_reads; /* ASK_READ follows a yes to ASK_SUBSCRIBE */
	bool               gives_mounts, ignores_groups, checks_certified, checks_passwordless;
	bool               sends_certificate;
	bool               leases_superusers; /* ASK_SUPERUSER repeats what the login has said */
};
