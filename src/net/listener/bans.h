/* SPDX-License-Identifier: Apache-2.0 */
/*
 * bans.h - clients, users and networks that may not connect
 *
 * A ban is an entry of the registry, "ban/KIND/NAME", so it is in force on all nodes, with or without a
 * plugin that checks passwords. When one comes, each worker closes the connections that it concerns.
 *
 * The ban of a client at one mount point is "ban/client-at/NAME/MOUNT", with NAME escaped as in a URL.
 * That of a client at no mount point has the usual key.
 *
 * Threads: control, unless a function says otherwise.
 */
#pragma once

#include "core/common/client.h"

#include <vibemq/registry.h>

#define BANS_PREFIX "ban/"

typedef enum { BAN_CLIENT, BAN_USER, BAN_ADDRESS, BAN_N_KINDS } BanKind;

/* "client", "user" and "address". */
extern const char *const bans_kind_names[BAN_N_KINDS];

/* VmqEntry.object */
typedef struct {
	BanKind kind;
	char   *name;     /* of BAN_ADDRESS: as subnet_format() writes it */
	char   *mount;    /* of BAN_CLIENT: only at this mount point; "": at none; NULL: at all */
	char   *reason;   /* NULL: none */
	int64_t until_ms; /* since the Unix epoch; 0: for ever */
	bool    is_automatic;
} Ban;

/* Before the registry is restored. */
void bans_start(void);

/* Replaces a ban with the same key. */
bool bans_add(const Ban *ban, GError **error);

/* The ban in this entry; NULL: there is no entry, or the ban has ended. Threads: any worker. */
const Ban *bans_get(const VmqEntry *entry);

/* The entry of such a ban, which may have ended; NULL: none. Threads: any worker. */
const VmqEntry *bans_find(BanKind kind, const char *name, const char *mount);

/* The key of a client's ban at a mount point; with "", the prefix of all these. The caller frees it. */
char *bans_key_at(const char *client_id, const char *mount);

/* Whether an address is banned, or was until a moment ago. Threads: any worker. */
bool bans_have_addresses(void);

/* Why the client may not connect, a static string; NULL: no ban concerns it. Threads: any worker. */
const char *bans_check(const VmqClient *client, const char *mount);

/* The same without the automatic bans of flapping clients. */
const char *bans_check_manual(const VmqClient *client, const char *mount);
