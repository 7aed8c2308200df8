/* SPDX-License-Identifier: Apache-2.0 */
/* digest.c - recognises a large message that another node has, too */
#include "migration/digest.h"

#include <openssl/evp.h>
#include <string.h>

#include <vibemq/move.h>

#define END_BYTES 64

/* The most payloads that one search reads whole. */
#define MAX_READ 3

/* Intervals are rounded up at each hop. */
#define EXPIRY_SLACK_S 2

G_STATIC_ASSERT(sizeof(MsgDigest) == 68);

static void
hash(const VmqMsg *msg, bool is_whole, uint8_t *out)
{
	EVP_MD_CTX *context = EVP_MD_CTX_new();
	VmqBytes    payload = vmq_msg_get_payload(msg);
	uint8_t     flags[] = {vmq_msg_get_qos(msg), vmq_msg_get_retain(msg)};
	VmqBytes    parts[] = {{flags, sizeof(flags)},
	                       vmq_msg_get_topic(msg),
	                       vmq_msg_get_properties(msg),
	                       {payload.data, is_whole ? payload.size : END_BYTES},
	                       {payload.data + payload.size - END_BYTES, END_BYTES}};
	bool        is_good = context != NULL && EVP_DigestInit_ex(context, EVP_sha256(), NULL);

	for (size_t i = 0; is_good && i < G_N_ELEMENTS(parts); i++) {
		uint32_t size = GUINT32_TO_LE((uint32_t) parts[i].size);

		is_good = EVP_DigestUpdate(context, &size, sizeof(size)) &&
		          EVP_DigestUpdate(context, parts[i].data, parts[i].size);
	}
	if (!is_good || !EVP_DigestFinal_ex(context, out, NULL))
		g_error("OpenSSL cannot compute SHA-256");
	EVP_MD_CTX_free(context);
}

MsgDigest
digest_of(const VmqMsg *msg)
{
	MsgDigest digest = {.size_le = GUINT32_TO_LE((uint32_t) vmq_msg_get_payload(msg).size)};

	hash(msg, false, digest.ends);
	hash(msg, true, digest.whole);
	return digest;
}

VmqMsg *
digest_find(VmqBytes digest, uint32_t expiry_s)
{
	MsgDigest wanted, found;

	if (digest.size != sizeof(wanted))
		return NULL;
	memcpy(&wanted, digest.data, sizeof(wanted));

	g_autoptr(GPtrArray) all = vmq_loan_find_by_size(GUINT32_FROM_LE(wanted.size_le));

	for (guint i = 0, n_read = 0; i < all->len && n_read < MAX_READ; i++) {
		VmqMsg *msg = all->pdata[i];
		int64_t later_s = (int64_t) vmq_msg_get_expiry_s(msg) - expiry_s;

		hash(msg, false, found.ends);
		if (memcmp(found.ends, wanted.ends, sizeof(found.ends)) != 0 ||
		    ABS(later_s) > EXPIRY_SLACK_S)
			continue;
		n_read++;
		hash(msg, true, found.whole);
		if (memcmp(found.whole, wanted.whole, sizeof(found.whole)) == 0)
			return vmq_msg_ref(msg);
	}
	return NULL;
}
