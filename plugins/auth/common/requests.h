/* SPDX-License-Identifier: Apache-2.0 */
/*
 * requests.h - HTTP requests that wait for their answers in the event loop
 *
 * libcurl sends them. It follows no redirects, uses no proxies, and reads nothing from the environment.
 *
 * Threads: worker 0.
 */
#pragma once

#include <vibemq/conf.h>

typedef struct Requests Requests;
typedef struct Request  Request;

typedef struct {
	char    *url;
	char    *host; /* for the log: the URL may contain a password */
	GBytes  *ca;   /* the only authorities for https, in PEM; NULL: those of the system */
	unsigned timeout_ms;
	size_t   max_answer; /* bytes of the body */
} RequestTarget;

/*
 * Sets `url`, `host` and `ca` from the options `url_key` and "ca" of a section. False with `error` if
 * they are wrong. The target must be cleared in either case. Any thread.
 */
bool request_target_read(RequestTarget *target, const VmqConf *conf, const char *url_key,
                         GError **error);
void request_target_clear(RequestTarget *target);

/* Whether others on the network can neither read nor change it: it is https, or on this machine. */
bool request_target_is_private(const RequestTarget *target);

/*
 * `status` and `body` are those of the answer; `body` is valid during the call. Status 0: there was
 * no answer that could be used, and `error` says why.
 */
typedef void (*RequestFunc)(void *data, unsigned status, VmqBytes body, const char *error);

typedef struct {
	char  *members;  /* the body of a POST, or the query of a GET */
	bool   is_query; /* it is a GET */
	char **headers;  /* lines, which NULL ends */
} RequestContent;

/* The targets of all its requests must have the same `ca`. */
Requests *requests_new(void);
void      requests_free(Requests *requests); /* after its last request; accepts NULL */

/*
 * Takes the members of `content`, and copies its headers. If `content` is NULL, the method is GET. done(data, …) is
 * called once, but never from within this function, unless request_cancel() answers true before.
 */
Request *requests_post(Requests *requests, const RequestTarget *target,
                       const RequestContent *content, RequestFunc done, void *data);

/*
 * False: it goes on, because its name is still looked up. libcurl does this in a thread that nothing can end, so
 * there would be no limit to their number if each cancelled request made room for another one.
 */
bool request_cancel(Request *request);

bool request_was_sent(Request *request); /* in done(): false if the server was not reached */
