/* SPDX-License-Identifier: Apache-2.0 */
/*
 * emqx.h - the routes of EMQX's REST API, which vibemq-emqx-api(7) describes
 *
 * This is all that the rest of the plugin uses of the folder emqx.
 *
 * Threads: control.
 */
#pragma once

#include "access.h"
#include "server.h"

#define EMQX_ROOT   "/api/v5/"
#define EMQX_4_ROOT "/api/v4" /* none of its routes is supported */

/* The option emqx_api. The names of roles are separated by commas. */
typedef struct {
	char *default_roles, *superuser_roles;
	bool  has_tls_names;  /* a listener takes user names from certificates or keys */
	bool  is_all_mounted; /* every listener has a mount point */
} EmqxSettings;

extern const VmqOption emqx_options[];

/* For on_check(). In both functions, `conf` is the section of the plugin. */
bool emqx_settings_check(const VmqConf *conf, GError **error);

/* Returns NULL if the option is not set. The result is a GRcBox, which requests share. */
EmqxSettings *emqx_settings_new(const VmqConf *conf, const EmqxSettings *old); /* or NULL */
void          emqx_settings_unref(EmqxSettings *settings);                     /* accepts NULL */

/* Returns the ServerJsonLimit of a request, which is small unless it has valid credentials. */
size_t emqx_get_body_limit(const Access *access, const VmqHttpRequest *request, size_t max_size);

/* Checks credentials, rights and body, and answers at once or later. `settings` may be NULL. */
void emqx_answer(EmqxSettings *settings, const Access *access, Exchange *exchange,
                 const VmqHttpRequest *request);
