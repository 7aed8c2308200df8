/* SPDX-License-Identifier: Apache-2.0 */
/* output.c - bytes that wait to be sent */
#include "net/stream/output.h"

typedef struct {
	uint64_t       at; /* the number of copied bytes before it since the start, as in n_sent */
	VmqBytes       bytes;
	void          *owner;
	GDestroyNotify release;
} OutputRef;

static void
release(void *data)
{
	OutputRef *ref = data;

	ref->release(ref->owner);
}

void
output_add_ref(Output *output, VmqBytes bytes, void *owner, GDestroyNotify release_)
{
	OutputRef ref = {output->n_sent + buf_size(&output->copied), bytes, owner, release_};

	if (output->refs == NULL) {
		output->refs = g_array_new(FALSE, FALSE, sizeof(OutputRef));
		g_array_set_clear_func(output->refs, release);
	}
	g_array_append_val(output->refs, ref);
	output->ref_bytes += bytes.size;
}

void
output_clear_refs(Output *output)
{
	g_clear_pointer(&output->refs, g_array_unref);
	output->ref_bytes = 0;
}

static void
add_part(struct iovec *parts, int *n, const uint8_t *data, size_t size)
{
	if (size > 0)
		parts[(*n)++] = (struct iovec){.iov_base = (void *) data, .iov_len = size};
}

int
output_parts(const Output *output, struct iovec parts[OUTPUT_MAX_PARTS])
{
	VmqBytes rest = buf_bytes(&output->copied);
	uint64_t at = output->n_sent;
	int      n = 0;

	for (guint i = 0; output->refs != NULL && i < output->refs->len; i++) {
		if (n + 3 > OUTPUT_MAX_PARTS)
			return n;

		const OutputRef *ref = &g_array_index(output->refs, OutputRef, i);
		size_t           before = (size_t) (ref->at - at);

		add_part(parts, &n, rest.data, before);
		add_part(parts, &n, ref->bytes.data, ref->bytes.size);
		rest.data += before;
		rest.size -= before;
		at = ref->at;
	}
	add_part(parts, &n, rest.data, rest.size);
	return n;
}

static void
consume_copied(Output *output, size_t size)
{
	buf_consume(&output->copied, size);
	output->n_sent += size;
}

void
output_consume(Output *output, size_t size)
{
	while (output->refs != NULL && output->refs->len > 0) {
		OutputRef *ref = &g_array_index(output->refs, OutputRef, 0);
		size_t     before = MIN(size, (size_t) (ref->at - output->n_sent));

		consume_copied(output, before);
		size -= before;

		size_t part = MIN(size, ref->bytes.size);

		ref->bytes.data += part;
		ref->bytes.size -= part;
		output->ref_bytes -= part;
		size -= part;
		if (ref->bytes.size > 0 || ref->at > output->n_sent)
			return;
		g_array_remove_index(output->refs, 0);
	}
	consume_copied(output, size);
}
