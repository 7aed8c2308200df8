/* SPDX-License-Identifier: Apache-2.0 */
/* envelope.c - encrypts gossip datagrams, and opens those of other nodes */
#include "gossip/envelope.h"

#include "gossip/datagram.h"

#include <openssl/evp.h>
#include <string.h>

#define TAG_BYTES   16
#define NONCE_BYTES 12

/* The beginning of an envelope. It is not encrypted, but authenticated. */
typedef struct {
	uint8_t magic[3]; /* the last byte is the version */
	uint8_t key_id[SECRET_ID_BYTES];
	uint8_t salt[ENVELOPE_SALT_BYTES];
	uint8_t number[8];                   /* big endian */
	uint8_t ip_version, ip[16], port[2]; /* of the sender, as in NodeAddress; big endian */
} Head;

G_STATIC_ASSERT(sizeof(Head) + TAG_BYTES == ENVELOPE_EXTRA_BYTES);

static const uint8_t magic[3] = {'V', 'E', 1};

/* One start of another node. */
typedef struct {
	uint8_t  salt[ENVELOPE_SALT_BYTES]; /* the first member: it is the key in `senders` */
	uint8_t  key_id[SECRET_ID_BYTES];
	uint8_t  key[SECRET_KEY_BYTES];
	uint64_t latest; /* the highest number of a datagram */
	uint64_t opened; /* bit i: number `latest` - i was opened */
	int64_t  heard_ms;
} Sender;

struct Envelopes {
	Secret          secret;
	EVP_CIPHER_CTX *cipher;
	GHashTable     *senders; /* set of Sender */
	uint64_t        n_forgotten;
	Head            head; /* of the last envelope that was sent */
	uint8_t         key[SECRET_KEY_BYTES];
	uint64_t        number; /* of that envelope */
	uint8_t         sealed[DATAGRAM_MAX_BYTES];
	uint8_t         opened[DATAGRAM_MAX_BYTES];
};

/* ---- senders ---- */

/* Salts are random, and only nodes with the secret can add one. */
static guint
hash_salt(gconstpointer salt)
{
	guint hash;

	memcpy(&hash, salt, sizeof(hash));
	return hash;
}

static gboolean
is_same_salt(gconstpointer a, gconstpointer b)
{
	return memcmp(a, b, ENVELOPE_SALT_BYTES) == 0;
}

static void
free_sender(gpointer sender)
{
	explicit_bzero(sender, sizeof(Sender));
	g_free(sender);
}

static bool
was_opened(const Sender *sender, uint64_t number)
{
	uint64_t age = sender->latest - number;

	if (number > sender->latest)
		return false;
	return age >= ENVELOPE_WINDOW || (sender->opened >> age & 1) != 0;
}

static void
note_opened(Sender *sender, uint64_t number)
{
	if (number > sender->latest) {
		uint64_t step = number - sender->latest;

		sender->opened = step < ENVELOPE_WINDOW ? sender->opened << step : 0;
		sender->latest = number;
	}
	sender->opened |= UINT64_C(1) << (sender->latest - number);
}

/* Forgets the sender that has been silent for longest. */
static void
make_room(Envelopes *envelopes)
{
	GHashTableIter iter;
	gpointer       sender;
	const Sender  *oldest = NULL;

	if (g_hash_table_size(envelopes->senders) < ENVELOPE_MAX_SENDERS)
		return;
	g_hash_table_iter_init(&iter, envelopes->senders);
	while (g_hash_table_iter_next(&iter, &sender, NULL))
		if (oldest == NULL || ((const Sender *) sender)->heard_ms < oldest->heard_ms)
			oldest = sender;
	g_hash_table_remove(envelopes->senders, oldest);
	envelopes->n_forgotten++;
}

/* ---- AES-256-GCM ---- */

static const SecretKey *
find_key(const Secret *secret, const uint8_t id[SECRET_ID_BYTES])
{
	for (unsigned i = 0; i < secret->n_keys; i++)
		if (memcmp(secret->keys[i].id, id, SECRET_ID_BYTES) == 0)
			return &secret->keys[i];
	return NULL;
}

/* Derives the key of one start of a node. False if the secret does not have the key that it used. */
static bool
derive_key(const Secret *secret, const Head *head, uint8_t key[SECRET_KEY_BYTES])
{
	const SecretKey *used = find_key(secret, head->key_id);

	if (used != NULL)
		secret_derive((VmqBytes){used->gossip, SECRET_KEY_BYTES},
		              (VmqBytes){head->salt, ENVELOPE_SALT_BYTES}, "vibemq datagrams", key,
		              SECRET_KEY_BYTES);
	return used != NULL;
}

/* Begins to encrypt or to decrypt. Each number is used once with a key, so it can be the nonce. */
static void
begin(EVP_CIPHER_CTX *cipher, const uint8_t key[SECRET_KEY_BYTES], const Head *head, bool encrypt)
{
	uint8_t nonce[NONCE_BYTES] = {0};
	int     size;

	memcpy(nonce + NONCE_BYTES - sizeof(head->number), head->number, sizeof(head->number));
	if (EVP_CipherInit_ex2(cipher, EVP_aes_256_gcm(), key, nonce, encrypt, NULL) != 1 ||
	    EVP_CipherUpdate(cipher, NULL, &size, (const uint8_t *) head, sizeof(*head)) != 1)
		g_error("AES-256-GCM is not available");
}

static bool
decrypt(Envelopes *envelopes, const uint8_t key[SECRET_KEY_BYTES], const Head *head,
        VmqBytes sealed)
{
	EVP_CIPHER_CTX *cipher = envelopes->cipher;
	int             size = (int) (sealed.size - TAG_BYTES);
	uint8_t        *tag = (uint8_t *) sealed.data + size;

	begin(cipher, key, head, false);
	return EVP_CipherUpdate(cipher, envelopes->opened, &size, sealed.data, size) == 1 &&
	       EVP_CIPHER_CTX_ctrl(cipher, EVP_CTRL_AEAD_SET_TAG, TAG_BYTES, tag) == 1 &&
	       EVP_CipherFinal_ex(cipher, envelopes->opened + size, &size) == 1;
}

/* ---- envelopes ---- */

bool
envelope_is(VmqBytes datagram)
{
	return datagram.size >= 2 && memcmp(datagram.data, magic, 2) == 0;
}

bool
envelope_is_own(const Envelopes *envelopes, VmqBytes envelope)
{
	return memcmp(envelope.data + offsetof(Head, salt), envelopes->head.salt,
	              ENVELOPE_SALT_BYTES) == 0;
}

const uint8_t *
envelope_get_key_id(VmqBytes envelope)
{
	return envelope.data + offsetof(Head, key_id);
}

static void
put_sender(Head *head, const NodeAddress *self)
{
	uint16_t port = GUINT16_TO_BE(self->port);

	head->ip_version = self->ip_version;
	memcpy(head->ip, self->ip, sizeof(head->ip));
	memcpy(head->port, &port, sizeof(port));
}

static NodeAddress
get_sender(const Head *head)
{
	NodeAddress sender = {.ip_version = head->ip_version};

	memcpy(sender.ip, head->ip, sizeof(head->ip));
	memcpy(&sender.port, head->port, sizeof(head->port));
	sender.port = GUINT16_FROM_BE(sender.port);
	return sender;
}

VmqBytes
envelope_seal(Envelopes *envelopes, const NodeAddress *self, VmqBytes datagram)
{
	EVP_CIPHER_CTX *cipher = envelopes->cipher;
	uint64_t        number = GUINT64_TO_BE(envelopes->number + 1);
	uint8_t        *body = envelopes->sealed + sizeof(Head);
	int             size = (int) datagram.size;

	g_assert(datagram.size <= DATAGRAM_MAX_BYTES - ENVELOPE_EXTRA_BYTES);
	envelopes->number++;
	memcpy(envelopes->head.number, &number, sizeof(number));
	put_sender(&envelopes->head, self);
	memcpy(envelopes->sealed, &envelopes->head, sizeof(Head));
	begin(cipher, envelopes->key, &envelopes->head, true);
	if (EVP_CipherUpdate(cipher, body, &size, datagram.data, size) != 1 ||
	    EVP_CipherFinal_ex(cipher, body + size, &size) != 1 ||
	    EVP_CIPHER_CTX_ctrl(cipher, EVP_CTRL_AEAD_GET_TAG, TAG_BYTES, body + datagram.size) !=
	            1)
		g_error("AES-256-GCM failed");
	return (VmqBytes){envelopes->sealed, datagram.size + ENVELOPE_EXTRA_BYTES};
}

EnvelopeStatus
envelope_open(Envelopes *envelopes, VmqBytes envelope, int64_t now_ms, VmqBytes *datagram,
              NodeAddress *address)
{
	Sender   stranger = {0};
	Sender  *sender;
	Head     head;
	uint64_t number;

	if (envelope.size < ENVELOPE_EXTRA_BYTES)
		return ENVELOPE_FORGED;
	memcpy(&head, envelope.data, sizeof(head));
	memcpy(&number, head.number, sizeof(number));
	number = GUINT64_FROM_BE(number);
	sender = g_hash_table_lookup(envelopes->senders, head.salt);
	if (sender != NULL && was_opened(sender, number))
		return ENVELOPE_REPEATED;
	if (memcmp(head.magic, magic, sizeof(magic)) != 0 ||
	    (sender == NULL && !derive_key(&envelopes->secret, &head, stranger.key)))
		return ENVELOPE_UNKNOWN_KEY;
	if (!decrypt(envelopes, sender != NULL ? sender->key : stranger.key, &head,
	             (VmqBytes){envelope.data + sizeof(head), envelope.size - sizeof(head)}))
		return ENVELOPE_FORGED;
	if (sender == NULL) {
		make_room(envelopes);
		memcpy(stranger.salt, head.salt, sizeof(head.salt));
		memcpy(stranger.key_id, head.key_id, sizeof(head.key_id));
		sender = g_memdup2(&stranger, sizeof(stranger));
		g_hash_table_add(envelopes->senders, sender);
	}
	note_opened(sender, number);
	sender->heard_ms = now_ms;
	*datagram = (VmqBytes){envelopes->opened, envelope.size - ENVELOPE_EXTRA_BYTES};
	*address = get_sender(&head);
	return ENVELOPE_OPENED;
}

/* ---- life ---- */

static gboolean
has_removed_key(gpointer sender, gpointer unused, gpointer secret)
{
	(void) unused;
	return find_key(secret, ((const Sender *) sender)->key_id) == NULL;
}

void
envelopes_set_secret(Envelopes *envelopes, const Secret *secret,
                     const uint8_t salt[ENVELOPE_SALT_BYTES])
{
	envelopes->secret = *secret;
	g_hash_table_foreach_remove(envelopes->senders, has_removed_key, &envelopes->secret);
	memcpy(envelopes->head.key_id, secret->keys[0].id, SECRET_ID_BYTES);
	memcpy(envelopes->head.salt, salt, ENVELOPE_SALT_BYTES);
	derive_key(secret, &envelopes->head, envelopes->key);
}

Envelopes *
envelopes_new(void)
{
	Envelopes *envelopes = g_new0(Envelopes, 1);

	envelopes->cipher = EVP_CIPHER_CTX_new();
	envelopes->senders = g_hash_table_new_full(hash_salt, is_same_salt, free_sender, NULL);
	memcpy(envelopes->head.magic, magic, sizeof(magic));
	return envelopes;
}

void
envelopes_free(Envelopes *envelopes)
{
	if (envelopes == NULL)
		return;
	g_hash_table_unref(envelopes->senders);
	EVP_CIPHER_CTX_free(envelopes->cipher);
	explicit_bzero(envelopes, sizeof(*envelopes));
	g_free(envelopes);
}

uint64_t
envelopes_get_forgotten(const Envelopes *envelopes)
{
	return envelopes->n_forgotten;
}
