/* SPDX-License-Identifier: Apache-2.0 */
/* etcd.c - the cluster map in one key of etcd */
#include "store/etcd.h"

#include "store/remote_priv.h"

#include <vibemq/text.h>

/* The status codes of gRPC, which the gateway passes on. */
enum {
	GRPC_INVALID_ARGUMENT = 3,
	GRPC_DEADLINE_EXCEEDED = 4,
	GRPC_PERMISSION_DENIED = 7,
	GRPC_UNAVAILABLE = 14,
	GRPC_UNAUTHENTICATED = 16,
};

typedef struct {
	char    *key64;
	char    *user, *password_file;
	char    *token;
	bool     is_logged_in; /* without a token if etcd has its authentication off */
	uint64_t revision;     /* of the key, when it was read; 0: it did not exist */
} Etcd;

static void
take_refusal(Remote *remote, JsonNode *answer)
{
	JsonNode   *value = remote_get_value(answer, "code", G_TYPE_INT64);
	int64_t     code = value != NULL ? json_node_get_int(value) : 0;
	const char *why = remote_get_refusal(remote);
	RemoteError kind = REMOTE_ERROR_ANSWER;

	if (strstr(why, "CommonName") != NULL) {
		remote_fail(remote, REMOTE_ERROR_DENIED, why,
		            "give cert_file a certificate without a Common Name, and log in with "
		            "user and password_file");
		return;
	}
	/* The requests are always well-formed, so an invalid argument is a wrong or missing user. */
	if (code == GRPC_UNAUTHENTICATED || code == GRPC_PERMISSION_DENIED ||
	    code == GRPC_INVALID_ARGUMENT)
		kind = REMOTE_ERROR_DENIED;
	else if (code == GRPC_UNAVAILABLE || code == GRPC_DEADLINE_EXCEEDED)
		kind = REMOTE_ERROR_UNREACHABLE;
	remote_fail(remote, kind, why,
	            strstr(why, "space exceeded") != NULL
	                    ? "compact and defragment etcd, and run \"etcdctl alarm disarm\""
	                    : NULL);
}

/* NULL: it has failed. */
static JsonNode *
post(Remote *remote, const Etcd *etcd, const char *path, const char *json)
{
	g_autoptr(JsonNode) answer = NULL;
	long status = remote_call(remote, "POST", path, etcd->token, json, &answer);

	/* Without the header, any empty object would mean that there is no map. */
	if (status == 200 && remote_get_member(answer, "header") != NULL)
		return g_steal_pointer(&answer);
	if (status != 0)
		take_refusal(remote, answer);
	return NULL;
}

static char *
make_login(const char *user, const char *password)
{
	g_autoptr(JsonObject) object = json_object_new();
	g_autoptr(JsonNode) node = json_node_init_object(json_node_alloc(), object);

	json_object_set_string_member(object, "name", user);
	json_object_set_string_member(object, "password", password);
	return json_to_string(node, false);
}

static bool
log_in(Remote *remote, Etcd *etcd)
{
	g_autoptr(GError) error = NULL;
	g_autofree char *doubt = NULL;
	g_autoptr(VmqText) file =
		vmq_text_load(etcd->password_file, VMQ_TEXT_PLAIN, ETCD_MAX_PASSWORD_BYTES, &error);

	if (file == NULL) {
		remote_fail(remote, REMOTE_ERROR_DENIED, error->message, "check password_file");
		return false;
	}

	g_autofree char *login = make_login(etcd->user, vmq_text_get_secret(file, &doubt));
	g_autoptr(JsonNode) answer = post(remote, etcd, "/v3/auth/authenticate", login);
	const char *token = remote_get_string(answer, "token");

	if (token != NULL && *token != '\0' && strpbrk(token, "\r\n") == NULL)
		etcd->token = g_strdup(token);
	else if (answer != NULL)
		remote_fail(remote, REMOTE_ERROR_ANSWER, "the answer has no token", NULL);
	else if (strstr(remote_get_refusal(remote), "authentication is not enabled") != NULL)
		remote_clear_error(remote); /* nodes get their password before it is turned on */
	etcd->is_logged_in = remote_get_error(remote) == NULL;
	return etcd->is_logged_in;
}

/* A token expires, and is void when permissions change; etcd has several refusals for that. */
static JsonNode *
call(Remote *remote, Etcd *etcd, const char *path, const char *json)
{
	if (etcd->is_logged_in) {
		JsonNode *answer = post(remote, etcd, path, json);

		if (answer != NULL || remote_get_error(remote)->code == REMOTE_ERROR_UNREACHABLE)
			return answer;
		etcd->is_logged_in = false;
		g_clear_pointer(&etcd->token, g_free);
		remote_clear_error(remote);
	}
	return etcd->user == NULL || log_in(remote, etcd) ? post(remote, etcd, path, json) : NULL;
}

static JsonNode *
get_first(JsonNode *node)
{
	if (node == NULL || !JSON_NODE_HOLDS_ARRAY(node) ||
	    json_array_get_length(json_node_get_array(node)) == 0)
		return NULL;
	return json_array_get_element(json_node_get_array(node), 0);
}

static void
on_read(Remote *remote, void *data)
{
	Etcd            *etcd = data;
	g_autofree char *json = g_strdup_printf("{\"key\":\"%s\"}", etcd->key64);
	g_autoptr(JsonNode) answer = call(remote, etcd, "/v3/kv/range", json);
	JsonNode   *pair = get_first(remote_get_member(answer, "kvs"));
	const char *value = remote_get_string(pair, "value");
	const char *number = remote_get_string(pair, "mod_revision");

	etcd->revision = 0;
	if (pair == NULL)
		return;
	if (number != NULL &&
	    g_ascii_string_to_unsigned(number, 10, 1, INT64_MAX, &etcd->revision, NULL))
		remote_take_map(remote, value != NULL ? value : "");
	else
		remote_fail(remote, REMOTE_ERROR_ANSWER, "the key has no revision", NULL);
}

static bool
on_write(Remote *remote, void *data, const char *base64)
{
	Etcd            *etcd = data;
	g_autofree char *json = g_strdup_printf(
		"{\"compare\":[{\"key\":\"%s\",\"target\":\"MOD\",\"result\":\"EQUAL\","
		"\"mod_revision\":\"%" G_GUINT64_FORMAT "\"}],"
		"\"success\":[{\"request_put\":{\"key\":\"%s\",\"value\":\"%s\"}}]}",
		etcd->key64, etcd->revision, etcd->key64, base64);
	g_autoptr(JsonNode) answer = call(remote, etcd, "/v3/kv/txn", json);

	/* The gateway leaves this member out when it is false. */
	JsonNode *succeeded = remote_get_value(answer, "succeeded", G_TYPE_BOOLEAN);

	return succeeded != NULL && json_node_get_boolean(succeeded);
}

/* etcd checks rights and space also for a write whose condition is false. */
static void
on_rehearse(Remote *remote, void *data)
{
	Etcd *etcd = data;

	etcd->revision = INT64_MAX;
	on_write(remote, etcd, "");
}

static void
on_free(void *data)
{
	Etcd *etcd = data;

	g_free(etcd->key64);
	g_free(etcd->user);
	g_free(etcd->password_file);
	g_free(etcd->token);
	g_free(etcd);
}

static const RemoteOps ops = {
	.name = "etcd",
	.remedies[REMOTE_ERROR_UNREACHABLE] =
		"check the endpoints, their certificates, and that most members of etcd run",
	.remedies[REMOTE_ERROR_DENIED] =
		"check the user, the password, and that the user may read and write the key",
	.remedies[REMOTE_ERROR_ANSWER] = "check that this is etcd 3.4 or later, with its JSON "
					 "gateway, and look into its log",
	.read = on_read,
	.write = on_write,
	.rehearse = on_rehearse,
	.free = on_free,
};

Store *
etcd_new(const RemoteConfig *server, const EtcdConfig *config)
{
	Etcd *etcd = g_new0(Etcd, 1);

	g_assert(*config->key != '\0' && (config->user == NULL) == (config->password_file == NULL));
	etcd->key64 = g_base64_encode((const uint8_t *) config->key, strlen(config->key));
	etcd->user = g_strdup(config->user);
	etcd->password_file = g_strdup(config->password_file);
	return remote_new(server, &ops, etcd);
}
