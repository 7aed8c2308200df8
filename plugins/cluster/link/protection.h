/* SPDX-License-Identifier: Apache-2.0 */
/*
 * protection.h - the options secret_file and secret_mode: what is encrypted, and what is accepted
 *
 *	secret_mode	gossip and links that leave	that arrive
 *	(no secret)	plain				plain
 *	accept		plain				plain or encrypted
 *	send		encrypted			plain or encrypted
 *	enforce		encrypted			encrypted
 *
 * Nodes whose modes are neighbours in this table understand each other, so that a running cluster can
 * be moved from one to the next.
 *
 * Owner:   the cluster.        Threads: control.
 */
#pragma once

#include "gossip/node_id.h"
#include "link/link.h"

#include <vibemq/conf.h>

typedef struct Protection Protection;

extern const char *const protection_modes[]; /* the values of secret_mode, up to NULL */

/* Checks the options and the file. Warns if there is no secret, or if everybody can read it. */
bool protection_check(const VmqConf *conf, GError **error);

/* `node_id`: the name of this node; it must outlive the Protection. */
Protection *protection_new(const VmqConf *conf, const char *node_id, GError **error);
void        protection_free(Protection *protection); /* accepts NULL */

/*
 * Reads the options and the file again. Returns whether they have changed; if the file cannot be
 * used, the former secret stays.
 */
bool protection_reload(Protection *protection, const VmqConf *conf);

/*
 * The datagram that is to be sent instead of `gossip`. Valid until the next call. `self` is where
 * this node receives gossip.
 */
VmqBytes protection_seal(Protection *protection, const NodeAddress *self, VmqBytes gossip);

/*
 * Finds the gossip in a datagram that has arrived, which is valid until the next call, and the
 * address of its sender, for gossip_receive(). False if the datagram is refused, which is counted
 * and logged.
 */
bool protection_open(Protection *protection, VmqBytes datagram, const NodeAddress *from,
                     VmqBytes *gossip, NodeAddress *sender);

/* Whether this process has sealed a datagram that was opened. */
bool protection_is_own(const Protection *protection, VmqBytes datagram);

/*
 * Sets how links are encrypted that this node accepts. To be called again after a reload has
 * changed something.
 */
void protection_configure_links(const Protection *protection, LinkConfig *config);

/*
 * For a link to the node with this name: another node does not have its keys. NULL: such links are
 * not encrypted. The caller frees it.
 */
VmqTls *protection_new_tls(const Protection *protection, const char *node_id);

/* Whether a link may stay after a reload. Those that this node dialled must be encrypted earlier. */
bool protection_allows(const Protection *protection, const Link *link, bool is_dialled);

/* Counts and logs a link that ended before it was connected. */
void protection_note_refused(Protection *protection, const Link *link, const char *why);
