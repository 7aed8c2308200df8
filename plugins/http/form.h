/* SPDX-License-Identifier: Apache-2.0 */
/* form.h - reads a command and its arguments from a path and a form */
#pragma once

#include <json-glib/json-glib.h>

#include <vibemq/http.h>

/*
 * `command` is like "kick?client=a", and `form` like "user=b&end_session". Returns a request for
 * vmq_ask_new(); NULL: an argument comes twice, or is not UTF-8 with valid escapes.
 */
char *form_read(VmqBytes command, VmqBytes form);

/* Adds the arguments in `text` as strings. If it fails, it sets *why, to be freed; `why` may be NULL. */
bool form_add_arguments(JsonObject *request, const char *text, char **why);

/*
 * Appends the content of the chunked body with which `bytes` begin. *size is how many bytes it takes,
 * or with VMQ_HTTP_NEED_MORE where its incomplete chunk begins.
 */
VmqHttpResult form_join_chunks(VmqBytes bytes, GByteArray *form, size_t *size);
