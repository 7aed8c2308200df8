/* SPDX-License-Identifier: Apache-2.0 */
/*
 * verdict.h - what the body of an HTTP service's answer says about a client or a topic
 *
 * Services written for other brokers refuse with status 200. Only their documented forms are read:
 *
 *				yes				no
 *	EMQX			{"result":"allow"}, or as form	"deny" or "ignore" instead
 *	mosquitto-go-auth	{"ok":true,"error":""}, ok	{"ok":false}
 *	RabbitMQ		allow, perhaps with tags	deny
 *	VerneMQ			{"result":"ok"}			"next" or {"error":...} instead
 *
 * Nothing else is guessed at: {"success":true} may be about the request, with the refusal in words
 * beside it. For such a service the operator says what a yes is.
 *
 * The Content-Type is not read, because services often send a wrong one.
 *
 * Threads: any.
 */
#pragma once

#include "rights/login_rights.h"

/* Of several statements in one body, the one that is last here counts. */
typedef enum {
	VERDICT_NONE, /* a member that says nothing */
	VERDICT_YES,
	VERDICT_UNCLEAR,
	VERDICT_NO,
} VerdictKind;

typedef struct {
	VerdictKind  kind;      /* never VERDICT_NONE */
	const char  *doubt;     /* with VERDICT_UNCLEAR: cause and remedy; a static string */
	int64_t      expires_s; /* since the Unix epoch: the end of a yes; 0: none */
	LoginRights *rights;    /* of a yes to a login; the caller frees them; NULL: none */
	bool         is_superuser;
	bool         abstains; /* a no that is no explicit refusal, such as "ignore" */
	bool is_bare_404;      /* with VERDICT_UNCLEAR: the form's broker would take it for a no */
} Verdict;

/* If the broker is known for which the service was written, only the yes of that one counts. */
typedef enum {
	VERDICT_BY_ANY_FORM,
	VERDICT_BY_RESULT_ALLOW,
	VERDICT_BY_RESULT_OK,
	VERDICT_BY_MEMBER_OK,
	VERDICT_BY_TEXT_OK, /* any other text is a no */
	VERDICT_BY_STATUS,  /* any body is a yes that is not a no of the forms above */
} VerdictStyle;

/* The operator's own yes replaces the style. */
typedef struct {
	char *member;          /* such as "data.allow"; NULL: the whole body */
	char *value;           /* NULL: the operator has none */
	char *mount_attribute; /* the member of "client_attrs" with the mount point; NULL: none */
	VerdictStyle style;
	bool         ignores_attributes; /* for the mount point */
	bool         keeps_attributes;   /* in the rights of a login */
} VerdictRule;

/* What was asked. A yes that changes it is not understood. */
typedef struct {
	const char *topic;
	uint8_t     qos;
	bool        retain;
} VerdictTopic;

#define VERDICT_NO_MOUNT                                                                          \
	"client_attrs in its body lacks the text that mount_point_attribute names; an empty one " \
	"means no mount point"

/* `about` is NULL for a login. */
Verdict verdict_read(VmqBytes body, const VerdictRule *rule, const VerdictTopic *about,
                     int64_t now_s);
