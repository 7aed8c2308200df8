/* SPDX-License-Identifier: Apache-2.0 */
/*
 * own_address.h - finds the addresses at which other nodes reach this one
 *
 * Threads: control.
 */
#pragma once

#include "gossip/node_id.h"

#include <vibemq/conf.h>

/* An address of this node, as other nodes are told. */
typedef struct {
	NodeAddress address;
	bool is_chosen; /* neither configured nor bound, so it is checked again now and then */
} OwnAddress;

/* Whether other nodes could reach the address that the option `key` tells them. */
bool own_address_check(const VmqConf *conf, const char *key, GError **error);

/*
 * The address to listen at, from the option `key`. If that is 0.0.0.0 and other nodes are told an IPv6
 * address by `advertise_key`, it is [::], since they could not reach this node otherwise. The caller
 * frees it.
 */
char *own_address_get_bound(const VmqConf *conf, const char *key, const char *advertise_key);

/*
 * Finds the address that other nodes are told: the configured one, or else the one that is bound.
 * If that is every address of the machine, it is the one that packets to a seed leave from, or that
 * of the host name. `own` has the bound address at first. Blocks while DNS is asked.
 */
bool own_address_choose(const VmqConf *conf, const char *key, OwnAddress *own, char *const *seeds,
                        GError **error);

/* Whether the address was chosen, and the machine does not have it any more. */
bool own_address_is_lost(const OwnAddress *own);

/*
 * Finds another address if the machine does not have the chosen one any more, or got its first one
 * after this node was started. Returns whether the address has changed.
 */
bool own_address_update(OwnAddress *own, const NodeAddress *seeds, unsigned n);
