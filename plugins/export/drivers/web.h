/* SPDX-License-Identifier: Apache-2.0 */
/* web.h - POST requests to the target of an export, of which several can run at a time */
#pragma once

#include "common/driver.h"

#include <curl/curl.h>

typedef struct Request {
	Attempt *attempt;
	Batch   *batch; /* The driver may note here which batch the request carries. */

	/* The bodies of the request and the response. The response is cut at `max_answer` bytes. */
	GString *body, *answer;

	size_t             max_answer;
	long               status; /* The HTTP status, or 0 if no response has arrived. */
	CURLcode           code;
	CURL              *easy;
	struct curl_slist *headers;
	curl_off_t         uploaded;

	/*
	 * A webhook may repeat a request with the other form of the signature. `refused` is then
	 * the first request, which the webhook frees.
	 */
	Signing         signing;
	struct Request *refused;
} Request;

typedef struct Web Web;

bool web_check(Settings *settings, const VmqConf *conf, GError **error);

Web *web_new(void);
void web_free(void *state); /* Frees a Web. None of its requests may be running. */

/* Creates a request with an empty body, which the caller fills. */
Request *request_new(Attempt *attempt);
void     request_free(Request *request);
G_DEFINE_AUTOPTR_CLEANUP_FUNC(Request, request_free)

/* Adds the header "name: value", unless the user has set that header in the option `headers`. */
void request_add_header(Request *request, const char *name, const char *value);

/*
 * web_post() starts the request. web_run() also waits until it has finished, and may be used only
 * while no other request runs. `scheme`, such as "Bearer ", is put before the configured token in
 * the Authorization header.
 */
void web_post(Web *web, Request *request, const char *scheme);
void web_run(Web *web, Request *request, const char *scheme);

/*
 * Waits for a request to finish, and returns it. Returns NULL after at most `most_ms`, or when the
 * file descriptor `bell` becomes readable.
 */
Request *web_await(Web *web, int bell, int most_ms);

/*
 * Sets the attempt's error from a failed request. The result says whether the HTTP status points to
 * the messages (SEND_REFUSED), to the target (SEND_FAILED), or to either (SEND_UNCLEAR).
 */
SendResult request_fail(const Request *request);
