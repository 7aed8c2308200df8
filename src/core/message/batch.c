/* SPDX-License-Identifier: Apache-2.0 */
/* batch.c - messages for another worker, each with its receivers there */
#include "core/message/batch.h"

/* Followed by the matches, their identifiers, and 4 bytes if the next head needs them. */
typedef struct {
	VmqMsg  *msg;
	uint32_t n_matches, n_ids;
} Head;

size_t
batch_pack(Buf *batch, VmqMsg *msg, const Match *items, unsigned n, const Matches *all)
{
	size_t   before = buf_size(batch), size = sizeof(Head) + n * sizeof(Match);
	Head    *head = (Head *) buf_reserve(batch, size);
	Match   *copies = (Match *) (head + 1);
	uint32_t n_ids = 0;

	for (unsigned i = 0; i < n; i++) {
		copies[i] = items[i];
		if (match_count_ids(&items[i]) > 0)
			copies[i].id = n_ids; /* the index of its first identifier in the batch */
		n_ids += match_count_ids(&items[i]);
	}
	*head = (Head){vmq_msg_ref(msg), n, n_ids};
	buf_added(batch, size);
	for (unsigned i = 0; n_ids > 0 && i < n; i++)
		buf_append(batch, all->ids + items[i].id,
		           match_count_ids(&items[i]) * sizeof(uint32_t));
	if (n_ids & 1)
		buf_append_be32(batch, 0);
	return buf_size(batch) - before;
}

bool
batch_unpack(Buf *batch, BatchEntry *entry)
{
	if (buf_size(batch) == 0)
		return false;

	const Head *head = (const Head *) buf_bytes(batch).data;
	Match      *items = (Match *) (head + 1);
	uint32_t   *ids = (uint32_t *) (items + head->n_matches);
	uint8_t    *end = (uint8_t *) (ids + head->n_ids + (head->n_ids & 1));

	*entry = (BatchEntry){
		.msg = head->msg,
		.matches = {
			.items = items, .ids = ids, .n = head->n_matches, .n_ids = head->n_ids}};
	buf_consume(batch, (size_t) (end - (uint8_t *) head));
	return true;
}
