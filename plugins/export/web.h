/* SPDX-License-Identifier: Apache-2.0 */
/* web.h - POST requests to the target of an export, of which several can run at a time */
#pragma once

#include "driver.h"

#include <curl/curl.h>

typedef struct {
	Attempt           *attempt;
	Batch             *batch;         /* for the driver */
	GString           *body, *answer; /* of the answer, only the beginning is kept */
	size_t             max_answer;
	long               status; /* 0: there is no answer */
	CURLcode           code;
	CURL              *easy;
	struct curl_slist *headers;
	curl_off_t         uploaded;
} Request;

typedef struct Web Web;

bool web_check(Settings *settings, const VmqConf *conf, GError **error);

Web *web_new(void);
void web_free(void *state); /* no request may be running */

/* A request with an empty body, which the caller fills. */
Request *request_new(Attempt *attempt);
void     request_free(Request *request);
G_DEFINE_AUTOPTR_CLEANUP_FUNC(Request, request_free)

/* Adds "name: value", unless the option `headers` has that name. */
void request_add_header(Request *request, const char *name, const char *value);

/* `scheme` comes before the token. web_run() also waits for the end, and is for the only request. */
void web_post(Web *web, Request *request, const char *scheme);
void web_run(Web *web, Request *request, const char *scheme);

/* Returns a request that has ended, or NULL after at most `most_ms` or when `bell` can be read. */
Request *web_await(Web *web, int bell, int most_ms);

/* Makes the answer the attempt's error, and says whom its status blames. */
SendResult request_fail(const Request *request);
