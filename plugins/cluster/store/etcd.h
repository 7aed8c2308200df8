/* SPDX-License-Identifier: Apache-2.0 */
/*
 * etcd.h - the cluster map in one key of etcd, through its JSON gateway
 *
 * The key is written in a transaction on its mod_revision. remote.h has the rest, and frees the store.
 */
#pragma once

#include "store/remote.h"

#define ETCD_MAX_PASSWORD_BYTES 4096

typedef struct {
	const char *key;
	const char *user;          /* NULL: none */
	const char *password_file; /* of the user; it is read for each login */
} EtcdConfig;

Store *etcd_new(const RemoteConfig *server, const EtcdConfig *config); /* copies them */
