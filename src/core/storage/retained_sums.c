/* SPDX-License-Identifier: Apache-2.0 */
/* retained_sums.c - the checksums by which nodes compare their retained messages */
#include "core/storage/retained_sums.h"

#include "base/hash.h"

/* The key of a journal is the name of its node, "~" and eight digits. */
#define TAG_BYTES 9

/* The key of hash_bytes() is random. This one is the same on all nodes. */
static const uint64_t common_key[2] = {UINT64_C(0x243f6a8885a308d3), UINT64_C(0x13198a2e03707345)};

static unsigned
slice_in_part(uint64_t topic_hash)
{
	return (unsigned) (topic_hash / VMQ_RETAINED_PARTS % VMQ_PART_SLICES);
}

unsigned
retained_part(VmqBytes topic)
{
	return (unsigned) (hash_bytes_with(common_key, topic) % VMQ_RETAINED_PARTS);
}

unsigned
retained_slice(VmqBytes topic)
{
	uint64_t hash = hash_bytes_with(common_key, topic);

	return (unsigned) (hash % VMQ_RETAINED_PARTS) * VMQ_PART_SLICES + slice_in_part(hash);
}

static uint64_t
hash_message(uint64_t topic_hash, VmqStamp stamp, VmqBytes origin)
{
	uint64_t words[] = {GUINT64_TO_LE(topic_hash), GUINT64_TO_LE(stamp),
	                    GUINT64_TO_LE(hash_bytes_with(common_key, origin))};

	return hash_bytes_with(common_key, (VmqBytes){(uint8_t *) words, sizeof(words)});
}

void
retained_sums_count(RetainedSums *sums, const VmqMsg *msg, const char *origin, int sign)
{
	if (topic_is_sys(msg_topic(msg)))
		return;

	VmqBytes name = vmq_bytes(origin != NULL ? origin : "");
	uint64_t topic = hash_bytes_with(common_key, msg_topic(msg));
	uint64_t hash = hash_message(topic, msg->stamp, name);
	unsigned part = (unsigned) (topic % VMQ_RETAINED_PARTS);

	sums->parts[part] += (uint64_t) sign * hash;
	if (sums->slices == NULL)
		return;
	if (name.size > TAG_BYTES && name.data[name.size - TAG_BYTES] == '~')
		hash = hash_message(topic, msg->stamp,
		                    (VmqBytes){name.data, name.size - TAG_BYTES});
	sums->totals[part] += (uint64_t) sign * hash;
	sums->slices[part][slice_in_part(topic)] += (uint64_t) sign * hash;
}
