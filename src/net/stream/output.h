/* SPDX-License-Identifier: Apache-2.0 */
/*
 * output.h - bytes that wait to be sent
 *
 * Bytes are added at the end and sent from the front. Most are copied into a buffer. For a large
 * payload there is only a reference, with its position among the copied bytes.
 *
 * Owner:   a stream; zero-initialised it is empty.   Threads: its owner's.
 */
#pragma once

#include "base/buf.h"

#include <sys/uio.h>

typedef struct {
	Buf      copied;
	GArray  *refs;      /* of OutputRef, in their order; NULL: none */
	size_t   ref_bytes; /* the bytes of these that are not sent yet */
	uint64_t n_sent;    /* copied bytes that were sent since the start */
} Output;

static inline size_t
output_size(const Output *output)
{
	return buf_size(&output->copied) + output->ref_bytes;
}

/* Adds bytes without a copy; release(owner) is called when they are sent, or never will be. */
void output_add_ref(Output *output, VmqBytes bytes, void *owner, GDestroyNotify release);

/* Fills `parts` with the first bytes to send, as many as fit. Returns the number of parts. */
#define OUTPUT_MAX_PARTS 64
int output_parts(const Output *output, struct iovec parts[OUTPUT_MAX_PARTS]);

/* The first `size` bytes were sent. */
void output_consume(Output *output, size_t size);

/* Releases all references. The caller takes care of `copied`. */
void output_clear_refs(Output *output);
