/* SPDX-License-Identifier: Apache-2.0 */
/*
 * digest.h - digests of settings; not installed, so it may change
 *
 * Settings that mean the same have the same digest, however they are written. The functions that
 * return one may be called on any thread, and the caller frees the result.
 */
#pragma once

#include <vibemq/conf.h>

/* Returns the digest of these strings. Their order and repetitions make no difference. */
VMQ_EXPORT char *vmq_digest_set(const GPtrArray *texts);

/*
 * Returns the digest of a checked section and of the sections in it. Lists count as sets.
 *
 * `keys` has patterns for the keys of options, with spaces between them, such as "!key *". The
 * first that matches decides whether an option counts; with "!" it does not. If none matches,
 * only numbers, switches and choices count, because any text may be a secret or a path.
 */
VMQ_EXPORT char *vmq_digest_section(const VmqConf *section, const char *keys);

/*
 * Describes a URL without what may be a secret: the login, long parts of the path, and all
 * parameters but those that name a database. Returns "" for any other text. The host is left out,
 * and a copy of it is added to `hosts`, for vmq_digest_add_hosts().
 */
VMQ_EXPORT char *vmq_digest_url(const char *url, GPtrArray *hosts);

/* ---- settings that should be equal on all nodes; control thread ---- */

/* These numbers are sent to other nodes. */
typedef enum {
	VMQ_DIGEST_OPTIONAL = 0,  /* A node that lacks the setting is not compared. */
	VMQ_DIGEST_EXPECTED = 1,  /* A node that lacks it differs. */
	VMQ_DIGEST_ESSENTIAL = 2, /* The same, and after a minute the health status is degraded. */
} VmqDigestRule;

typedef struct {
	const char   *key;         /* for programs, such as "export_topics" */
	const char   *title;       /* follows "the nodes differ in"; the name is appended */
	const char   *consequence; /* follows "so" */
	VmqDigestRule rule;
} VmqDigestKind;

/*
 * Has the nodes compare a setting, and tell operators if they differ. `kind` is static. `name`
 * tells several settings of one kind apart, and may be NULL. `text` describes the value, or is NULL
 * for "none". Only its digest is kept, but it must have no secret, path or address of this node.
 *
 * Call it in init() and on_reload(). A second call for a setting replaces the first.
 */
VMQ_EXPORT void vmq_digest_add(const VmqDigestKind *kind, const char *name, const char *text);
VMQ_EXPORT void vmq_digests_remove(const VmqDigestKind *kind);

/*
 * Adds a set of hosts as a setting whose rule is VMQ_DIGEST_OPTIONAL. All loopback addresses are
 * equal. If a host is another IP address of this machine, nothing is added, because the other nodes
 * may rightly name either that address or their own. So call vmq_digests_remove() first.
 */
VMQ_EXPORT void vmq_digest_add_hosts(const VmqDigestKind *kind, const char *name,
                                     const GPtrArray *hosts);
