/* SPDX-License-Identifier: Apache-2.0 */
/* form.h - reads a command and its arguments from a path and a form */
#pragma once

#include <vibemq/http.h>

/*
 * `command` is like "kick?client=a", and `form` like "user=b&end_session". Returns a request for
 * vmq_ask_new(); NULL: an argument comes twice, or is not UTF-8 with valid escapes.
 */
char *form_read(VmqBytes command, VmqBytes form);

/* Appends the content of the chunked body with which `bytes` begin. *size is how many bytes it takes. */
VmqHttpResult form_join_chunks(VmqBytes bytes, GByteArray *form, size_t *size);
