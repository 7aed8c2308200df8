/* SPDX-License-Identifier: Apache-2.0 */
/*
 * forms.h - how the HTTP service wants its questions, and how it answers them
 *
 * A form is ours, or that of another broker, with the operator's changes to its members and headers.
 *
 * Threads: any, since a Form does not change after loading. It is reference-counted.
 */
#pragma once

#include "requests.h"
#include "verdict.h"

typedef struct Form Form;

typedef enum {
	ASK_LOGIN,
	ASK_SUPERUSER,
	ASK_PUBLISH,
	ASK_SUBSCRIBE,
	ASK_READ, /* whether the messages of a filter may be delivered */
	N_ASK_KINDS,
} AskKind;

typedef struct {
	AskKind     kind;
	const char *client_id, *username; /* the user name may be NULL */
	const char *address;              /* as vmq_client_get_address() has it */

	const char *password; /* these two are for ASK_LOGIN */
	bool        is_clean_start;

	VerdictTopic about; /* for the kinds from ASK_PUBLISH on */
} Question;

/* For the table of the section `http`. */
extern const char *const form_names[], *const form_encodings[];
extern const VmqOption form_member_options[], form_header_options[];

/* Reads the section `http`, and the files of its secrets; NULL with `error` if something is wrong. */
Form *form_new(const VmqConf *conf, GError **error);
Form *form_ref(Form *form);
void  form_unref(Form *form); /* accepts NULL */

bool form_has(const Form *form, AskKind kind);

/* For requests_post(). The headers belong to the form. */
RequestContent form_write(const Form *form, const Question *question);

/* The same text for logins that differ only in their port. Free with wipe_free(). */
char *form_identify(const Form *form, const Question *question);

/* With VERDICT_UNCLEAR, `doubt` is NULL if the status is the cause. */
Verdict form_read(const Form *form, const Question *question, unsigned status, VmqBytes body,
                  int64_t now_s);

G_DEFINE_AUTOPTR_CLEANUP_FUNC(Form, form_unref)
