/* SPDX-License-Identifier: Apache-2.0 */
/* form.h - reads a command and its arguments from a path and a form */
#pragma once

#include <vibemq/types.h>

/*
 * `command` is like "kick?client=a", and `form` like "user=b&end_session". Returns a request for
 * vmq_ask_new(); NULL: an argument comes twice, or is not UTF-8 with valid escapes.
 */
char *form_read(VmqBytes command, VmqBytes form);
