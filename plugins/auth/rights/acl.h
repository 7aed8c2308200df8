/* SPDX-License-Identifier: Apache-2.0 */
/*
 * acl.h - the rights of all clients
 *
 * acl_file.h reads them from a file.
 *
 * A client may do only what one of its rights grants, and nothing that one of them denies. Mosquitto's
 * patterns are a second step: they decide only about what the first step neither grants nor denies.
 *
 * Threads: any, since an Acl does not change after loading.
 * Memory:  acl_allows() allocates nothing.
 */
#pragma once

#include "rights/rights.h"

/* The roles of all user names that begin with `text`. */
typedef struct {
	char      *text;
	GPtrArray *roles; /* of Rights */
} AclPrefix;

typedef struct {
	GPtrArray  *all;           /* owns the Rights that the others refer to */
	GHashTable *roles;         /* the name of a role to its Rights */
	GHashTable *users;         /* user name to GPtrArray of Rights */
	GArray     *prefixes;      /* of AclPrefix, which it owns */
	GPtrArray  *anonymous;     /* Rights of clients without a user name */
	GPtrArray  *authenticated; /* Rights of all clients with a user name */
	Rights     *patterns;      /* of all clients; NULL: there is no second step */

	/* As in mosquitto: a forbidden subscription or will is accepted, and has no forbidden effect. */
	bool is_tolerant;

	/* Only in a copy of the struct, for one question: further Rights of the user. */
	const GPtrArray *given;
} Acl;

Acl *acl_new(void);      /* without any rights */
void acl_free(Acl *acl); /* accepts NULL */

/* New Rights without filters, which belong to the Acl. */
Rights *acl_add_rights(Acl *acl);

/*
 * Whether the client with these names may do it; if not, *why is set to a static string. `extra` are rights
 * that this client has in addition; NULL: none.
 */
bool acl_allows(const Acl *acl, const Rights *extra, VmqAccessKind kind, const char *topic,
                const FilterNames *names, const char **why);

/* Whether the client may not do it, whatever `extra` rights it has. */
bool acl_denies(const Acl *acl, const char *topic, const FilterNames *names);

/*
 * The two halves of acl_allows(), for combine_rights: either. The first ignores denials. The second returns
 * why the access is denied explicitly, or NULL.
 */
bool        acl_grants(const Acl *acl, const Rights *extra, VmqAccessKind kind, const char *topic,
                       const FilterNames *names);
const char *acl_find_denial(const Acl *acl, const Rights *extra, VmqAccessKind kind,
                            const char *topic, const FilterNames *names);

/* Whether one denial of the client's roles covers the whole filter. */
bool acl_denies_all(const Acl *acl, const char *filter, const FilterNames *names);

/* False only if the client may read no topic that the filter matches. */
bool acl_allows_some(const Acl *acl, const Rights *extra, const char *filter,
                     const FilterNames *names);

G_DEFINE_AUTOPTR_CLEANUP_FUNC(Acl, acl_free)
