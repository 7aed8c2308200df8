/* SPDX-License-Identifier: Apache-2.0 */
/*
 * verdict.h - what the body of an HTTP service's answer says about a client
 *
 * Services written for other brokers refuse with status 200:
 *
 *	EMQX			{"result":"deny"}, {"result":"ignore"}, result=deny, ignore
 *	mosquitto-go-auth	{"ok":false,"error":"..."}, or any text but "ok"
 *	RabbitMQ		deny
 *	VerneMQ			{"result":{"error":"..."}}, {"result":"next"}
 *
 * A yes outweighs nothing: each member with a known name must have a value that agrees with it.
 *
 * The Content-Type is not read, because services often send a wrong one.
 *
 * Threads: any.
 */
#pragma once

#include <vibemq/types.h>

/* Of several statements in one body, the one that is last here counts. */
typedef enum {
	VERDICT_NONE,  /* an empty body, or an object with other data */
	VERDICT_VAGUE, /* such as {"message":"..."}; not understood unless there is a yes, too */
	VERDICT_YES,
	VERDICT_LIMITED, /* a restriction that the broker cannot apply */
	VERDICT_UNCLEAR,
	VERDICT_NO,
} VerdictKind;

typedef struct {
	VerdictKind kind;      /* never VERDICT_VAGUE or VERDICT_LIMITED */
	const char *doubt;     /* with VERDICT_UNCLEAR: for the log; a static string */
	int64_t     expires_s; /* since the Unix epoch: the end of a yes; 0: none */

	/* There is no plain yes, and members may refuse in words that are not known. */
	bool has_other_data;
} Verdict;

Verdict verdict_read(VmqBytes body, int64_t now_s);
