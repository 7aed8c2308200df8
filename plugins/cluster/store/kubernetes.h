/* SPDX-License-Identifier: Apache-2.0 */
/*
 * kubernetes.h - the cluster map in a ConfigMap of Kubernetes
 *
 * The map is the entry "map" of its binaryData. The ConfigMap is created if it does not exist, and
 * otherwise replaced on the condition of its resourceVersion; whatever else it has stays. So the
 * account needs get and update for that name, and create unless the ConfigMap exists.
 *
 * remote.h has the rest, and frees the store.
 */
#pragma once

#include "store/remote.h"

typedef struct {
	const char *namespace, *name; /* valid names of Kubernetes, which need no escaping */
	const char *token_file;       /* read for each request, since the kubelet replaces it */
} KubernetesConfig;

Store *kubernetes_new(const RemoteConfig *server, const KubernetesConfig *config); /* copies them */

/* The URL of the API server, from the variables of a pod. `port` may be NULL. */
char *kubernetes_make_url(const char *host, const char *port);

/* The file of a token or a namespace has one word. NULL with `error` if it has something else. */
char *kubernetes_read_word(const char *path, GError **error);
