/* SPDX-License-Identifier: Apache-2.0 */
#include "password/exchange.h"

#include "common/source.h"

#include <string.h>
#include <sys/random.h>

/* 18 bytes are 24 characters of Base64, without padding. */
#define NONCE_BYTES 18u

/* What the broker keeps for us between the two steps. */
typedef struct {
	Scram *scram;
	bool   is_user; /* false: the verifier is a mock, and the exchange must fail */

	uint32_t hash_digest; /* of the verifier, which a reload may replace between the steps */
} Exchange;

static void
exchange_free(void *data)
{
	Exchange *exchange = data;

	scram_free(exchange->scram);
	g_free(exchange);
}

static VmqVerdict
begin(const Passwd *passwd, VmqConnect *connect)
{
	const char   *username = vmq_client_get_username(connect->client);
	const char   *why;
	Scram        *scram = scram_new(connect->auth_data, &why);
	ScramVerifier verifier;
	uint8_t       random[NONCE_BYTES];

	if (scram == NULL)
		return source_deny(connect, VMQ_REASON_NOT_AUTHORIZED, why);

	Exchange *exchange = g_new0(Exchange, 1);

	exchange->scram = scram;
	connect->plugin_data = exchange;
	connect->free_plugin_data = exchange_free;
	connect->username = scram_username(scram);
	/* Rights are given by user name, so it must be the name that the client proves. */
	if (username != NULL && strcmp(username, connect->username) != 0)
		return source_deny(connect, VMQ_REASON_NOT_AUTHORIZED,
		                   "the user names in CONNECT and in SCRAM differ");
	if (getrandom(random, sizeof random, 0) != (ssize_t) sizeof random)
		g_error("getrandom failed");
	exchange->is_user = passwd_find_scram(passwd, connect->username, &verifier);
	exchange->hash_digest = passwd_find_digest(passwd, connect->username);

	g_autofree char *nonce = g_base64_encode(random, sizeof random);
	const char      *challenge = scram_challenge(scram, &verifier, nonce);

	connect->reply = g_bytes_new(challenge, strlen(challenge));
	return VMQ_CONTINUE;
}

static VmqVerdict
finish(VmqConnect *connect)
{
	Exchange        *exchange = connect->plugin_data;
	const char      *why;
	g_autofree char *signature = scram_finish(exchange->scram, connect->auth_data, &why);

	/* Only the log says "no such user". The client gets the same answer as for a wrong password. */
	if (signature == NULL || !exchange->is_user)
		return source_deny(connect, VMQ_REASON_BAD_USER_NAME_OR_PASSWORD,
		                   exchange->is_user ? why : "no such user");
	vmq_client_set_hash_digest(connect, exchange->hash_digest);
	connect->reply = g_bytes_new(signature, strlen(signature));
	return VMQ_ALLOW;
}

VmqVerdict
exchange_step(const Passwd *passwd, VmqConnect *connect)
{
	if (strcmp(connect->auth_method, SCRAM_METHOD) != 0) /* [MQTT-4.12.0-1] */
		return source_deny(connect, VMQ_REASON_BAD_AUTHENTICATION_METHOD,
		                   "unknown authentication method");
	if (passwd == NULL || !passwd_has_scram(passwd))
		return source_deny(connect, VMQ_REASON_BAD_AUTHENTICATION_METHOD,
		                   "no user has a SCRAM verifier");
	return connect->plugin_data == NULL ? begin(passwd, connect) : finish(connect);
}
