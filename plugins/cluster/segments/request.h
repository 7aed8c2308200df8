/* SPDX-License-Identifier: Apache-2.0 */
/*
 * request.h - a MEMO_PULL or MEMO_KEEP, from the side of the node that asks
 *
 * A pull asks for the next piece only when it has the last one. So little is ever on the link, and replicas
 * and hellos, which share it, hardly wait. Pure.
 */
#pragma once

#include "segments/census.h"

typedef enum { REQUEST_NONE, REQUEST_OPEN, REQUEST_ENDED } RequestState;

typedef struct {
	RequestState     state;
	uint64_t         process;
	Memo             memo;
	int64_t          repeat_ms, heard_ms;
	VmqSegmentResult result;
	GByteArray      *bytes; /* that were pulled */
	uint64_t         size;  /* that was kept */
	char            *why;   /* it has failed; with the name of the node */
} Request;

void request_begin(Request *request, Census *census, uint64_t process, Memo memo);
void request_clear(Request *request);
void request_run(Request *request, Census *census);

/* Ignores what is no answer to this request. */
void request_take(Request *request, const Census *census, const Fellow *from, const Memo *memo);

GBytes *request_steal_bytes(Request *request);
