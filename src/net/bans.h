/* SPDX-License-Identifier: Apache-2.0 */
/*
 * bans.h - clients, users and networks that may not connect
 *
 * A ban is an entry of the registry, "ban/KIND/NAME", so it is in force on all nodes, with or without a
 * plugin that checks passwords. When one comes, each worker closes the connections that it concerns.
 *
 * Threads: control, unless a function says otherwise.
 */
#pragma once

#include "core/client.h"

#include <vibemq/registry.h>

#define BANS_PREFIX "ban/"

typedef enum { BAN_CLIENT, BAN_USER, BAN_ADDRESS, BAN_N_KINDS } BanKind;

/* "client", "user" and "address". */
extern const char *const bans_kind_names[BAN_N_KINDS];

/* VmqEntry.object */
typedef struct {
	BanKind kind;
	char   *name;     /* of BAN_ADDRESS: as subnet_format() writes it */
	char   *reason;   /* NULL: none */
	int64_t until_ms; /* since the Unix epoch; 0: for ever */
	bool    is_automatic;
} Ban;

/* Before the registry is restored. */
void bans_start(void);

/* Replaces a ban of the same name. */
bool bans_add(const Ban *ban, GError **error);

/* The ban in this entry; NULL: there is no entry, or the ban has ended. Threads: any worker. */
const Ban *bans_get(const VmqEntry *entry);

/* The entry of such a ban, which may have ended; NULL: none. Threads: any worker. */
const VmqEntry *bans_find(BanKind kind, const char *name);

/* Why the client may not connect, a static string; NULL: no ban concerns it. Threads: any worker. */
const char *bans_check(const VmqClient *client);
