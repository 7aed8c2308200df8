/* SPDX-License-Identifier: Apache-2.0 */
/* kubernetes.c - the cluster map in a ConfigMap */
#include "store/kubernetes.h"

#include "store/remote_priv.h"

#include <vibemq/text.h>

#define ENTRY          "map"
#define MAX_WORD_BYTES (64 * 1024)

typedef struct {
	char     *collection, *path; /* of all ConfigMaps of the namespace, and of this one */
	char     *name, *token_file;
	JsonNode *object; /* as it was read; NULL: it did not exist */
} Kubernetes;

char *
kubernetes_make_url(const char *host, const char *port)
{
	return g_strdup_printf(strchr(host, ':') != NULL ? "https://[%s]:%s" : "https://%s:%s",
	                       host, port != NULL && *port != '\0' ? port : "443");
}

char *
kubernetes_read_word(const char *path, GError **error)
{
	g_autoptr(VmqText) text = vmq_text_load(path, VMQ_TEXT_PLAIN, MAX_WORD_BYTES, error);
	VmqTextLine line;

	if (text == NULL)
		return NULL;
	if (!vmq_text_next(text, &line)) {
		vmq_text_fail(text, 1, error, "the file is empty");
		return NULL;
	}

	g_autofree char *word = g_strdup(line.text);
	size_t           size = 0;

	while (g_ascii_isgraph(word[size]))
		size++;
	if (word[size] == '\0' && !vmq_text_next(text, &line))
		return g_steal_pointer(&word);
	vmq_text_fail(text, line.number, error, "the file must have one word of ASCII");
	return NULL;
}

/* As remote_call(). */
static long
call(Remote *remote, const Kubernetes *kube, const char *method, const char *path, const char *json,
     JsonNode **answer)
{
	g_autoptr(GError) error = NULL;
	g_autofree char *token = kubernetes_read_word(kube->token_file, &error);
	g_autofree char *bearer = g_strconcat("Bearer ", token, NULL);

	if (token != NULL)
		return remote_call(remote, method, path, bearer, json, answer);
	remote_fail(remote, REMOTE_ERROR_DENIED, error->message, NULL);
	return 0;
}

static bool
has(JsonNode *node, const char *name, const char *value)
{
	return g_strcmp0(remote_get_string(node, name), value) == 0;
}

/* Any web server says 404, and that must not be taken for a cluster without a map. */
static bool
is_missing(JsonNode *answer, long status, const char *kind)
{
	return status == 404 && has(answer, "kind", "Status") &&
	       has(remote_get_member(answer, "details"), "kind", kind);
}

static const char *
get_version(JsonNode *object)
{
	const char *version =
		remote_get_string(remote_get_member(object, "metadata"), "resourceVersion");

	/* With an empty one, an update would have no condition. */
	return has(object, "kind", "ConfigMap") && version != NULL && *version != '\0' ? version
	                                                                               : NULL;
}

static void
take_refusal(Remote *remote, const Kubernetes *kube, JsonNode *answer, long status)
{
	const char      *why = remote_get_refusal(remote);
	g_autofree char *role = g_strdup_printf(
		"bind a Role to the pod's service account that allows create for configmaps, and "
		"get and update for %s",
		kube->name);

	if (status == 401)
		remote_fail(remote, REMOTE_ERROR_DENIED, why, NULL);
	else if (status == 403)
		remote_fail(remote, REMOTE_ERROR_DENIED, why, role);
	else if (status == 429 || status >= 500)
		remote_fail(remote, REMOTE_ERROR_UNREACHABLE, why,
		            "check the load and the health of the API server and its etcd");
	else if (is_missing(answer, status, "namespaces"))
		remote_fail(remote, REMOTE_ERROR_ANSWER, why, "create it, or correct namespace");
	else if (status == 413 || status == 422)
		remote_fail(remote, REMOTE_ERROR_ANSWER, why,
		            "give the cluster a ConfigMap of its own, which is not immutable");
	else
		remote_fail(remote, REMOTE_ERROR_ANSWER, why, NULL);
}

static void
on_read(Remote *remote, void *data)
{
	Kubernetes *kube = data;
	g_autoptr(JsonNode) answer = NULL;
	long        status = call(remote, kube, "GET", kube->path, NULL, &answer);
	const char *map = remote_get_string(remote_get_member(answer, "binaryData"), ENTRY);

	g_clear_pointer(&kube->object, json_node_unref);
	if (status == 0 || is_missing(answer, status, "configmaps"))
		return;
	if (status != 200 || get_version(answer) == NULL) {
		take_refusal(remote, kube, answer, status);
		return;
	}
	if (map != NULL)
		remote_take_map(remote, map);
	else if (remote_get_member(remote_get_member(answer, "data"), ENTRY) != NULL)
		remote_fail(remote, REMOTE_ERROR_ANSWER, "the ConfigMap has text as \"" ENTRY "\"",
		            "put the cluster map into its binaryData, or set another config_map");
	kube->object = g_steal_pointer(&answer);
}

/* Returns the ConfigMap that was read, or a new one, with the map in it. */
static char *
make_object(const Kubernetes *kube, const char *base64)
{
	if (kube->object == NULL)
		return g_strdup_printf("{\"apiVersion\":\"v1\",\"kind\":\"ConfigMap\",\"metadata\":"
		                       "{\"name\":\"%s\","
		                       "\"labels\":{\"app.kubernetes.io/managed-by\":\"vibemqd\"}},"
		                       "\"binaryData\":{\"" ENTRY "\":\"%s\"}}",
		                       kube->name, base64);

	JsonObject *object = json_node_get_object(kube->object);
	JsonNode   *entries = remote_get_member(kube->object, "binaryData");

	if (entries == NULL || !JSON_NODE_HOLDS_OBJECT(entries))
		json_object_set_object_member(object, "binaryData", json_object_new());
	json_object_set_string_member(json_object_get_object_member(object, "binaryData"), ENTRY,
	                              base64);
	return json_to_string(kube->object, false);
}

static bool
on_write(Remote *remote, void *data, const char *base64)
{
	Kubernetes *kube = data;
	g_autoptr(JsonNode) answer = NULL;
	g_autofree char *json = make_object(kube, base64);
	bool             exists = kube->object != NULL;
	long             status = call(remote, kube, exists ? "PUT" : "POST",
                           exists ? kube->path : kube->collection, json, &answer);

	/* An admission webhook may have changed what was stored. */
	if ((status == 200 || status == 201) && get_version(answer) != NULL &&
	    has(remote_get_member(answer, "binaryData"), ENTRY, base64))
		return true;

	/* Somebody else has changed, created or deleted it since the read. */
	if (status != 0 && status != 409 && !is_missing(answer, status, "configmaps"))
		take_refusal(remote, kube, answer, status);
	return false;
}

static void
on_rehearse(Remote *remote, void *data)
{
	const Kubernetes *kube = data;
	g_autoptr(JsonNode) answer = NULL;
	g_autofree char *path = g_strconcat(kube->path, "?dryRun=All", NULL);
	g_autofree char *json = json_to_string(kube->object, false);
	long             status = call(remote, kube, "PUT", path, json, &answer);

	/* These say nothing about a real write: no dry runs here, or a change since the read. */
	if (status > 400 && status != 404 && status != 409)
		take_refusal(remote, kube, answer, status);
}

static void
on_free(void *data)
{
	Kubernetes *kube = data;

	g_clear_pointer(&kube->object, json_node_unref);
	g_free(kube->collection);
	g_free(kube->path);
	g_free(kube->name);
	g_free(kube->token_file);
	g_free(kube);
}

static const RemoteOps ops = {
	.name = "Kubernetes",
	.remedies[REMOTE_ERROR_UNREACHABLE] =
		"check api_server and ca_file, and that no NetworkPolicy keeps the pod from the "
		"API server",
	.remedies[REMOTE_ERROR_DENIED] =
		"check that the pod's service account exists, and that its token is mounted at "
		"token_file",
	.remedies[REMOTE_ERROR_ANSWER] =
		"check that api_server is the API server of Kubernetes, and look into its log",
	.read = on_read,
	.write = on_write,
	.rehearse = on_rehearse,
	.free = on_free,
};

Store *
kubernetes_new(const RemoteConfig *server, const KubernetesConfig *config)
{
	Kubernetes *kube = g_new0(Kubernetes, 1);

	kube->collection = g_strdup_printf("/api/v1/namespaces/%s/configmaps", config->namespace);
	kube->path = g_strconcat(kube->collection, "/", config->name, NULL);
	kube->name = g_strdup(config->name);
	kube->token_file = g_strdup(config->token_file);
	return remote_new(server, &ops, kube);
}
