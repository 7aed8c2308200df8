/* SPDX-License-Identifier: Apache-2.0 */
/*
 * fuzz-envelope.c - opens encrypted gossip that nobody with the secret has sent
 *
 * An input is a datagram. It is opened as it is, and with the beginning of a true envelope, so that
 * the decryption is reached. One receiver knows the sender of that envelope, and the other does not.
 */
#include "gossip/datagram.h"
#include "gossip/envelope.h"

/* So much of the true envelope is used: nothing, up to the key's name, or what is not encrypted. */
static const size_t true_sizes[] = {0, 3 + SECRET_ID_BYTES,
                                    3 + SECRET_ID_BYTES + ENVELOPE_SALT_BYTES + 8 + 19};

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static Envelopes *
make_node(uint8_t number)
{
	static const char text[] = "a key that the fuzzer does not know";
	Envelopes        *envelopes = envelopes_new();
	Secret            secret;

	g_assert(secret_parse(vmq_bytes(text), "secret", &secret, NULL));
	envelopes_set_secret(envelopes, &secret, (uint8_t[ENVELOPE_SALT_BYTES]){number});
	return envelopes;
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static Envelopes   *sender, *receivers[2];
	g_autofree uint8_t *forged = g_memdup2(data, size);
	VmqBytes            sealed, datagram;
	NodeAddress         address = {.ip_version = 4};

	if (sender == NULL) {
		sender = make_node(1);
		receivers[0] = make_node(2);
		receivers[1] = make_node(3);
	}
	if (size == 0 || size > DATAGRAM_MAX_BYTES)
		return 0;
	sealed = envelope_seal(sender, &address, vmq_bytes("gossip"));
	for (unsigned i = 0; i < G_N_ELEMENTS(true_sizes); i++) {
		memcpy(forged, sealed.data, MIN(true_sizes[i], size));
		for (unsigned j = 0; j < 2; j++)
			g_assert(envelope_open(receivers[j], (VmqBytes){forged, size}, 1, &datagram,
			                       &address) != ENVELOPE_OPENED);
	}
	g_assert(envelope_open(receivers[0], sealed, 1, &datagram, &address) == ENVELOPE_OPENED);
	return 0;
}
