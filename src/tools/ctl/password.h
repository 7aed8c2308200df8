/* SPDX-License-Identifier: Apache-2.0 */
/* password.h - asks for the password that a command needs, so that it is in no list of processes */
#pragma once

#include <json-glib/json-glib.h>
#include <stdbool.h>

/* VmqArgument.value of such an argument. */
#define PASSWORD_VALUE "PASSWORD"

/*
 * `arguments` are the lines that describe those of the command. Nothing is asked if the request has a hash
 * or "generate" instead, or lacks a required argument, which the broker will say.
 */
bool password_add(JsonArray *arguments, JsonObject *request, GError **error);
