/* SPDX-License-Identifier: Apache-2.0 */
/*
 * call.h - one request for EMQX's API: runs commands for it, and answers in EMQX's format
 *
 * Owner:   the Exchange, which frees the call when it ends. A subcall belongs to its caller.
 * Threads: control.
 */
#pragma once

#include "emqx.h"
#include "input.h"

#include <internal/survey.h>

typedef enum {
	FAIL_BAD_REQUEST,
	FAIL_BAD_LOGIN,
	FAIL_BAD_KEY,
	FAIL_BAD_TOKEN,
	FAIL_FORBIDDEN,
	FAIL_NOT_FOUND,
	FAIL_NO_CLIENT,
	FAIL_EXISTS,
	FAIL_TOO_LARGE,
	FAIL_NOT_JSON,
	FAIL_UNAVAILABLE,
} CallFailure;

typedef struct Call Call;
typedef void (*CallLineFunc)(Call *call, JsonObject *line);
typedef void (*CallFunc)(Call *call);
typedef void (*CallFailFunc)(Call *call, CallFailure failure, const char *why);

struct Call {
	Exchange     *exchange;  /* NULL: this is a subcall */
	CallFailFunc  on_failed; /* of a subcall */
	EmqxSettings *settings;
	char         *who;    /* the token's name and the address, for the audit log */
	const char   *change; /* the name of the change in that log; NULL: the route only reads */
	char         *name;   /* of the user or client in the path */
	Query         query;
	JsonNode     *body;

	/* These two are valid only until the route's function returns. */
	const Access *access;
	const Holder *holder;

	/* What the route keeps between its commands. */
	void          *state;
	GDestroyNotify free_state; /* may be NULL */

	/* The command that is being built or run. */
	GString     *request;
	char        *error_prefix; /* says what a failure is about; may be NULL */
	unsigned     flags;        /* VmqAskFlags */
	GStrv        topics;       /* to which it may publish; NULL: all */
	Survey      *survey;
	JsonObject  *first_line, *error;
	CallLineFunc on_line;
	CallFunc     on_done;
};

Call *call_new(Exchange *exchange, EmqxSettings *settings);

/*
 * Makes a subcall, which runs commands for `parent` at the same time as other subcalls. It gives no
 * answer: on_failed() takes the place of an error, and may free it, as on_done() may.
 */
Call *call_new_subcall(const Call *parent, CallFailFunc on_failed);
void  call_free(void *data); /* only for a subcall; cancels its command */

/* Begins the next command, and adds an argument to it. A `value` of NULL is left out. */
void call_begin(Call *call, const char *command);
void call_add(Call *call, const char *argument, const char *value);
void call_add_number(Call *call, const char *argument, guint64 value);

/*
 * Runs the command, and passes each line to on_line(), which may be NULL and must not answer. If any
 * node fails, the call is answered with that error. Otherwise on_done() is called.
 */
void call_run(Call *call, CallLineFunc on_line, CallFunc on_done);

/* Runs the command "status" at this node alone. on_done() finds the answer in `first_line`. */
void call_run_status(Call *call, CallFunc on_done);

/* As call_run(), for a command of <internal/emqx_users.h>. */
void call_run_for_users(Call *call, CallLineFunc on_line, CallFunc on_done);

/* Each of these functions answers, and so frees the call. `items` are JSON, with commas between. */
void call_answer(Call *call, const char *status, const char *json);
void call_answer_empty(Call *call);
void call_answer_page(Call *call, const char *items, guint64 count);
void call_fail(Call *call, CallFailure failure, const char *why);

/* As call_fail(), for a failure that the audit log has already. */
void call_refuse(Call *call, CallFailure failure, const char *why);

/* Returns the body if it is an object with these members. Otherwise answers, and returns NULL. */
JsonObject *call_check_body(Call *call, const Member *members);

/* The node that has sent a line. A standalone broker has no name, so its host's name is used. */
const char *call_get_node(JsonObject *line);
