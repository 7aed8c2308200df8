/* SPDX-License-Identifier: Apache-2.0 */
/*
 * verdict.h - what the body of an HTTP service's answer says about a client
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

#include <vibemq/types.h>

/* Of several statements in one body, the one that is last here counts. */
typedef enum {
	VERDICT_NONE, /* a member that says nothing */
	VERDICT_YES,
	VERDICT_UNCLEAR,
	VERDICT_NO,
} VerdictKind;

typedef struct {
	VerdictKind kind;      /* never VERDICT_NONE */
	const char *doubt;     /* with VERDICT_UNCLEAR: cause and remedy; a static string */
	int64_t     expires_s; /* since the Unix epoch: the end of a yes; 0: none */
} Verdict;

/* The operator's own yes. It replaces the documented forms. */
typedef struct {
	char *member; /* such as "data.allow"; NULL: the whole body */
	char *value;  /* NULL: there is no rule */
} VerdictRule;

Verdict verdict_read(VmqBytes body, const VerdictRule *rule, int64_t now_s);
