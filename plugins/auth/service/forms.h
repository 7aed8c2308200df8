/* SPDX-License-Identifier: Apache-2.0 */
/*
 * forms.h - how the HTTP service wants its questions, and how it answers them
 *
 * A form is ours, or that of another broker, with the operator's changes to its members and headers.
 *
 * Threads: one at a time.
 */
#pragma once

#include "common/requests.h"
#include "service/verdict.h"

typedef struct Form Form;

/* ASK_READ: whether the messages of a filter may be delivered. */
typedef enum {
	ASK_LOGIN,
	ASK_SUPERUSER,
	ASK_PUBLISH,
	ASK_SUBSCRIBE,
	ASK_READ,
	N_ASK_KINDS
} AskKind;

/* The strings are those of VmqClient. */
typedef struct {
	AskKind      kind;
	char        *client_id, *username, *address, *password;
	bool         is_clean_start;
	bool         wants_hash;  /* a login without a password, for Reply.hash */
	VerdictTopic about;       /* its topic is NULL for a login and a superuser */
	char        *mount;       /* NULL or empty: none */
	bool         was_granted; /* so a bare 404 is more likely that of a proxy than a no */

	char       *attributes;            /* of the login, in JSON; NULL: none */
	char       *subject, *common_name; /* NULL without send_certificate */
	const char *listener;              /* interned */

	char *name_token; /* a secret that the service gets in place of `username`; NULL: none */
} Question;

/* What the broker of a form does, so that its services rely on it. */
typedef struct {
	bool     hides_mount;     /* topics are sent without the mount point */
	bool     sends_group;     /* filters are sent with "$share/GROUP/" */
	bool     asks_all_logins; /* also with a certificate, and without user name or password */
	bool     drops_will;      /* a client whose will is denied connects without it */
	bool     asks_deliveries; /* so the service may not expect filters with wildcards */
	unsigned timeout_ms;      /* 0: the default of the option */
} FormTraits;

extern const char *const form_names[], *const form_encodings[];

/* Those of a header begin with the second. */
extern const VmqOption form_member_options[];

/* Reads the section `http`, and the files of its secrets; NULL with `error` if something is wrong. */
Form *form_new(const VmqConf *conf, GError **error);
void  form_free(Form *form); /* accepts NULL */
bool  form_has(const Form *form, AskKind kind);

const FormTraits *form_get_traits(const VmqConf *conf); /* of the section `http`; never freed */

bool form_gives_mounts(const Form *form); /* whether mount_point_attribute names one */

/* For requests_post(). Without the port, a client's next login has the same members. */
RequestContent form_write(const Form *form, const Question *question, bool has_port);

/* With VERDICT_UNCLEAR, `doubt` is NULL if the status is the cause. */
Verdict form_read(const Form *form, const Question *question, unsigned status, VmqBytes body);

/* Returns a new copy of a client's address without the port, and as inet_pton() reads it. */
char *form_strip_address(const char *address);

G_DEFINE_AUTOPTR_CLEANUP_FUNC(Form, form_free)
