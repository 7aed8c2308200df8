/* SPDX-License-Identifier: Apache-2.0 */
/*
 * http.h - reads the head of an HTTP/1 request
 *
 * Pure: slices of the caller's bytes, no allocation.
 */
#pragma once

#include <vibemq/types.h>

G_BEGIN_DECLS

/* A head that is longer is refused. */
#define VMQ_HTTP_HEAD_MAX 8192

typedef enum { VMQ_HTTP_COMPLETE, VMQ_HTTP_NEED_MORE, VMQ_HTTP_INVALID } VmqHttpResult;

typedef struct {
	VmqBytes method, target; /* the target begins with '/': "http://host" is taken off */
	VmqBytes fields;         /* all header fields, as they came */
	bool     is_version_1_0; /* not 1.1: the answer must not be chunked */
} VmqHttpRequest;

/* *size: how long the head is, with the empty line at its end. */
VMQ_EXPORT VmqHttpResult vmq_http_parse(VmqBytes bytes, VmqHttpRequest *request, size_t *size);

/*
 * The next field with this name, in any case. Begin with *value = {0}. False: there is no further
 * one.
 */
VMQ_EXPORT bool vmq_http_next_field(const VmqHttpRequest *request, const char *name,
                                    VmqBytes *value);

/* The host that a request of vmq_http_parse() is for: that of its target, or else the field Host. */
VMQ_EXPORT bool vmq_http_get_host(const VmqHttpRequest *request, VmqBytes *host);

/* Whether a list of tokens, in one field or several, has `token`, in any case. */
VMQ_EXPORT bool vmq_http_has_token(const VmqHttpRequest *request, const char *name,
                                   const char *token);

/* Whether a slice is this text; vmq_http_equals_fold() in any case. */
VMQ_EXPORT bool vmq_http_equals(VmqBytes bytes, const char *text);
VMQ_EXPORT bool vmq_http_equals_fold(VmqBytes bytes, const char *text);

G_END_DECLS
