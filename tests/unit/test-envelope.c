/* SPDX-License-Identifier: Apache-2.0 */
#include "gossip/datagram.h"
#include "gossip/envelope.h"
#include "unit.h"

#define OLD   "the old key, with 32 characters.."
#define NEW   "the new key, with 32 characters.."
#define OTHER "of another cluster: 32 characters"

static const NodeAddress self = {.ip_version = 6, .ip = {0x20, 1, [15] = 7}, .port = 0x1234};

/* The salt is this number. */
static void
set_secret(Envelopes *envelopes, const char *keys, unsigned number)
{
	uint8_t salt[ENVELOPE_SALT_BYTES] = {0};
	Secret  secret;

	memcpy(salt, &number, sizeof(number));
	ck_assert(secret_parse(vmq_bytes(keys), "secret", &secret, NULL));
	envelopes_set_secret(envelopes, &secret, salt);
}

static Envelopes *
node(const char *keys, unsigned number)
{
	Envelopes *envelopes = envelopes_new();

	set_secret(envelopes, keys, number);
	return envelopes;
}

static EnvelopeStatus
open_copy(Envelopes *receiver, const void *envelope, size_t size, VmqBytes *datagram)
{
	g_autofree uint8_t *exact =
		g_memdup2(envelope, size); /* so that a sanitizer sees the end */

	NodeAddress    sender;
	EnvelopeStatus status =
		envelope_open(receiver, (VmqBytes){exact, size}, 1, datagram, &sender);

	ck_assert(status != ENVELOPE_OPENED || node_address_equal(&sender, &self));
	return status;
}

static EnvelopeStatus
open_envelope(Envelopes *receiver, const GBytes *envelope)
{
	VmqBytes    datagram;
	gsize       size;
	const void *data = g_bytes_get_data((GBytes *) envelope, &size);

	return open_copy(receiver, data, size, &datagram);
}

static GBytes *
seal(Envelopes *sender, const char *text)
{
	VmqBytes envelope = envelope_seal(sender, &self, vmq_bytes(text));

	return g_bytes_new(envelope.data, envelope.size);
}

START_TEST(datagrams_of_every_size_arrive_unchanged)
{
	static const size_t sizes[] = {
		0, 1, 15, 16, 17, 1400, DATAGRAM_MAX_BYTES - ENVELOPE_EXTRA_BYTES};
	Envelopes          *sender = node(OLD, 1), *receiver = node(OLD, 2);
	g_autofree uint8_t *data = g_malloc(DATAGRAM_MAX_BYTES);

	for (size_t i = 0; i < DATAGRAM_MAX_BYTES; i++)
		data[i] = (uint8_t) (i * 7);
	for (size_t i = 0; i < G_N_ELEMENTS(sizes); i++) {
		VmqBytes envelope = envelope_seal(sender, &self, (VmqBytes){data, sizes[i]});
		VmqBytes opened;

		ck_assert(envelope_is(envelope));
		ck_assert_uint_eq(envelope.size, sizes[i] + ENVELOPE_EXTRA_BYTES);
		ck_assert_uint_le(envelope.size, DATAGRAM_MAX_BYTES);
		ck_assert_int_eq(open_copy(receiver, envelope.data, envelope.size, &opened),
		                 ENVELOPE_OPENED);
		ck_assert_uint_eq(opened.size, sizes[i]);
		ck_assert(memcmp(opened.data, data, sizes[i]) == 0);
	}
	envelopes_free(sender);
	envelopes_free(receiver);
}
END_TEST

START_TEST(an_envelope_with_one_changed_bit_is_refused)
{
	Envelopes *sender = node(OLD, 1), *receiver = node(OLD, 2), *friend = node(OLD, 3);
	g_autoptr(GBytes) first = seal(sender, "first");
	g_autoptr(GBytes) sealed = seal(sender, "some gossip");
	gsize               size;
	const uint8_t      *data = g_bytes_get_data(sealed, &size);
	g_autofree uint8_t *changed = g_memdup2(data, size);
	VmqBytes            datagram;

	ck_assert_int_eq(open_envelope(friend, first), ENVELOPE_OPENED);
	for (size_t bit = 0; bit < size * 8; bit++) {
		changed[bit / 8] ^= (uint8_t) (1 << bit % 8);
		/* One receiver does not know the sender yet, and the other does. */
		ck_assert_int_ne(open_copy(receiver, changed, size, &datagram), ENVELOPE_OPENED);
		ck_assert_int_ne(open_copy(friend, changed, size, &datagram), ENVELOPE_OPENED);
		changed[bit / 8] ^= (uint8_t) (1 << bit % 8);
	}
	ck_assert_int_eq(open_envelope(receiver, sealed), ENVELOPE_OPENED);
	ck_assert_int_eq(open_envelope(friend, sealed), ENVELOPE_OPENED);
	envelopes_free(sender);
	envelopes_free(receiver);
	envelopes_free(friend);
}
END_TEST

START_TEST(an_envelope_that_was_cut_or_continued_is_refused)
{
	Envelopes *sender = node(OLD, 1), *receiver = node(OLD, 2);
	g_autoptr(GBytes) sealed = seal(sender, "some gossip");
	gsize               size;
	const uint8_t      *data = g_bytes_get_data(sealed, &size);
	g_autofree uint8_t *longer = g_malloc0(size + 1);
	VmqBytes            datagram;

	for (size_t cut = 0; cut < size; cut++)
		ck_assert_int_ne(open_copy(receiver, data, cut, &datagram), ENVELOPE_OPENED);
	memcpy(longer, data, size);
	ck_assert_int_ne(open_copy(receiver, longer, size + 1, &datagram), ENVELOPE_OPENED);
	ck_assert_int_eq(open_envelope(receiver, sealed), ENVELOPE_OPENED);
	envelopes_free(sender);
	envelopes_free(receiver);
}
END_TEST

START_TEST(an_envelope_is_opened_once_in_whatever_order_they_arrive)
{
	enum { N = 3 * ENVELOPE_WINDOW };
	Envelopes *sender = node(OLD, 1), *receiver = node(OLD, 2);
	GBytes    *sealed[N];

	for (unsigned i = 0; i < N; i++)
		sealed[i] = seal(sender, "gossip");
	/* Each group of eight comes in the opposite order. */
	for (unsigned i = 0; i < N; i++)
		ck_assert_int_eq(open_envelope(receiver, sealed[i ^ 7]), ENVELOPE_OPENED);
	for (unsigned i = 0; i < N; i++)
		ck_assert_int_eq(open_envelope(receiver, sealed[i]), ENVELOPE_REPEATED);
	for (unsigned i = 0; i < N; i++)
		g_bytes_unref(sealed[i]);
	envelopes_free(sender);
	envelopes_free(receiver);
}
END_TEST

START_TEST(an_envelope_that_comes_too_late_is_refused)
{
	Envelopes *sender = node(OLD, 1), *receiver = node(OLD, 2);
	g_autoptr(GBytes) late = seal(sender, "late");
	g_autoptr(GBytes) in_time = seal(sender, "in time");

	for (unsigned i = 0; i < ENVELOPE_WINDOW; i++) {
		g_autoptr(GBytes) sealed = seal(sender, "gossip");

		if (i == ENVELOPE_WINDOW - 2 || i == ENVELOPE_WINDOW - 1)
			ck_assert_int_eq(open_envelope(receiver, sealed), ENVELOPE_OPENED);
		if (i == ENVELOPE_WINDOW - 2)
			ck_assert_int_eq(open_envelope(receiver, in_time), ENVELOPE_OPENED);
	}
	ck_assert_int_eq(open_envelope(receiver, late), ENVELOPE_REPEATED);
	envelopes_free(sender);
	envelopes_free(receiver);
}
END_TEST

START_TEST(keys_can_be_replaced_while_nodes_send)
{
	static const char *const steps[] = {OLD, OLD "\n" NEW, NEW "\n" OLD, NEW};

	/* Of two nodes one may be a step ahead. */
	for (unsigned i = 0; i + 1 < G_N_ELEMENTS(steps); i++) {
		Envelopes *behind = node(steps[i], 1), *ahead = node(steps[i + 1], 2);
		g_autoptr(GBytes) forth = seal(behind, "gossip");
		g_autoptr(GBytes) back = seal(ahead, "gossip");

		ck_assert_int_eq(open_envelope(ahead, forth), ENVELOPE_OPENED);
		ck_assert_int_eq(open_envelope(behind, back), ENVELOPE_OPENED);
		envelopes_free(behind);
		envelopes_free(ahead);
	}
}
END_TEST

START_TEST(a_recording_is_not_opened_again_after_a_change_of_the_secret)
{
	Envelopes *sender = node(OLD, 1), *receiver = node(OLD, 2);
	g_autoptr(GBytes) sealed = seal(sender, "gossip");

	ck_assert_int_eq(open_envelope(receiver, sealed), ENVELOPE_OPENED);
	set_secret(receiver, OLD "\n" NEW, 3);
	ck_assert_int_eq(open_envelope(receiver, sealed), ENVELOPE_REPEATED);
	set_secret(receiver, NEW "\n" OLD, 4);
	ck_assert_int_eq(open_envelope(receiver, sealed), ENVELOPE_REPEATED);
	set_secret(receiver, NEW, 5);
	ck_assert_int_eq(open_envelope(receiver, sealed), ENVELOPE_UNKNOWN_KEY);

	/* The others have to open what the receiver sends with its new key. */
	g_autoptr(GBytes) answer = seal(receiver, "gossip");

	set_secret(sender, NEW, 6);
	ck_assert_int_eq(open_envelope(sender, answer), ENVELOPE_OPENED);
	envelopes_free(sender);
	envelopes_free(receiver);
}
END_TEST

START_TEST(another_secret_opens_nothing)
{
	Envelopes *sender = node(OLD, 1), *stranger = node(OTHER "\n" NEW, 2);
	g_autoptr(GBytes) sealed = seal(sender, "gossip");

	ck_assert_int_eq(open_envelope(stranger, sealed), ENVELOPE_UNKNOWN_KEY);
	envelopes_free(sender);
	envelopes_free(stranger);
}
END_TEST

START_TEST(two_starts_of_a_node_encrypt_differently)
{
	Envelopes *one = node(OLD, 1), *two = node(OLD, 2);
	g_autoptr(GBytes) first = seal(one, "the same gossip");
	g_autoptr(GBytes) again = seal(one, "the same gossip");
	g_autoptr(GBytes) other = seal(two, "the same gossip");
	size_t         head = ENVELOPE_EXTRA_BYTES - 16, size = strlen("the same gossip");
	const uint8_t *body = (const uint8_t *) g_bytes_get_data(first, NULL) + head;

	ck_assert_mem_ne(body, (const uint8_t *) g_bytes_get_data(again, NULL) + head, size);
	ck_assert_mem_ne(body, (const uint8_t *) g_bytes_get_data(other, NULL) + head, size);
	envelopes_free(one);
	envelopes_free(two);
}
END_TEST

START_TEST(the_sender_that_was_silent_for_longest_is_forgotten_when_there_are_too_many)
{
	Envelopes  *receiver = node(OLD, 0), *faithful = node(OLD, 1);
	VmqBytes    datagram;
	NodeAddress address;

	for (unsigned i = 2; i < ENVELOPE_MAX_SENDERS + 12; i++) {
		Envelopes *sender = node(OLD, i);

		ck_assert_int_eq(envelope_open(receiver,
		                               envelope_seal(sender, &self, vmq_bytes("a")), i,
		                               &datagram, &address),
		                 ENVELOPE_OPENED);
		ck_assert_int_eq(envelope_open(receiver,
		                               envelope_seal(faithful, &self, vmq_bytes("b")), i,
		                               &datagram, &address),
		                 ENVELOPE_OPENED);
		envelopes_free(sender);
	}
	ck_assert_uint_eq(envelopes_get_forgotten(receiver), 11);
	envelopes_free(receiver);
	envelopes_free(faithful);
}
END_TEST

UNIT_MAIN("envelope", datagrams_of_every_size_arrive_unchanged,
          an_envelope_with_one_changed_bit_is_refused,
          an_envelope_that_was_cut_or_continued_is_refused,
          an_envelope_is_opened_once_in_whatever_order_they_arrive,
          an_envelope_that_comes_too_late_is_refused, keys_can_be_replaced_while_nodes_send,
          a_recording_is_not_opened_again_after_a_change_of_the_secret,
          another_secret_opens_nothing, two_starts_of_a_node_encrypt_differently,
          the_sender_that_was_silent_for_longest_is_forgotten_when_there_are_too_many)
