/* SPDX-License-Identifier: Apache-2.0 */
/* access.h - who may ask, and for what: people with a token, or everybody on this machine */
#pragma once

#include <internal/operators.h>
#include <vibemq/conf.h>
#include <vibemq/http.h>

/* A shorter token is refused. */
#define ACCESS_TOKEN_MIN 32

typedef enum {
	ACCESS_CHANGE = VMQ_CONSOLE_CHANGE,
	ACCESS_PAYLOADS = VMQ_CONSOLE_PAYLOADS,
	ACCESS_READ = VMQ_CONSOLE_READ,
	ACCESS_PUBLISH = 8, /* to Holder.topics; never together with ACCESS_CHANGE */
} AccessRights;

typedef struct {
	char    *name;   /* for the log */
	unsigned rights; /* AccessRights */
	char    *token;  /* NULL: everybody on this machine */
	GStrv    topics; /* filters; NULL without ACCESS_PUBLISH */
	char    *user;   /* who has logged in; NULL: the token is of a file */
} Holder;

void access_clear_holder(void *data);

G_DEFINE_AUTO_CLEANUP_CLEAR_FUNC(Holder, access_clear_holder)

#define ACCESS_WRONG_TOPIC "topic: this token may not publish there"

bool access_may_publish(const Holder *holder, const char *topic);

/* The VmqAskFlags for what the holder may see. */
unsigned access_get_ask_flags(const Holder *holder);

/* What to tell a holder who lacks the right to read or to change. */
const char *access_explain(const Holder *holder);

/* The options of an item of `tokens`. */
extern const VmqOption access_options[];

typedef struct {
	GArray     *holders; /* of Holder */
	GHashTable *files;   /* path -> how many tokens it has */

	bool requires_login;

	/* That or tokens are set, or were since the start. False: only this machine is answered. */
	bool needs_token;
} Access;

/*
 * Reads the files of the options token_file and tokens; NULL with `error`. `old` is what is in force,
 * or NULL at the start. Its files may be empty or gone now, which revokes their tokens: an error
 * would leave them valid.
 */
Access *access_read(const VmqConf *conf, const Access *old, GError **error);
void    access_free(Access *access); /* accepts NULL */

G_DEFINE_AUTOPTR_CLEANUP_FUNC(Access, access_free)

/* Warns about files that all users can read or that have no token, and if nobody can ask. */
void access_warn(const Access *access);

/* Tells the broker which tokens may publish, for their delayed messages. */
void access_announce(const Access *access);

/* What follows "Bearer" in the field Vibemq-Authorization, or else in Authorization; may be empty. */
VmqBytes access_get_token(const VmqHttpRequest *request);

/* The status for a request that lacks a valid token or password: 401, or 403 for the console. */
const char *access_get_refusal(const VmqHttpRequest *request);

/* The holder of this token; NULL: it is none of theirs. */
const Holder *access_find(const Access *access, VmqBytes value);

/* Whether this is an address of this machine only, such as "127.0.0.1:9883", "[::1]:80" or "localhost". */
bool access_is_loopback(VmqBytes address);
