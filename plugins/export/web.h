/* SPDX-License-Identifier: Apache-2.0 */
/* web.h - POST requests to the target of an export, each on a lane with a connection of its own */
#pragma once

#include "driver.h"

#include <curl/curl.h>

typedef struct {
	GString           *body, *answer; /* of the answer, only the beginning is kept */
	long               status;        /* 0: there is no answer */
	CURLcode           code;
	CURL              *easy;
	struct curl_slist *headers;
} Lane;

typedef struct {
	CURLM   *multi;
	unsigned n_lanes, n_busy;
	Lane     lanes[];
} Web;

bool web_check(Settings *settings, const VmqConf *conf, GError **error);

Web *web_new(const Settings *settings, unsigned n_lanes);
void web_free(void *state);

/* Sends the lane's body. `scheme` comes before the token, and NULL after the headers. */
void web_post(Web *web, Lane *lane, const Settings *settings, const char *scheme,
              const char *const *headers);

/* Returns a lane whose request has ended; NULL: the attempt is over. */
Lane *web_await(Web *web, Attempt *attempt);

/* Makes the answer the attempt's error, and says whom its status blames. */
SendResult lane_fail(const Lane *lane, Attempt *attempt);

/* Connects, and sends no request. */
SendResult web_probe(Attempt *attempt);
