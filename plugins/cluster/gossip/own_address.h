/* SPDX-License-Identifier: Apache-2.0 */
/*
 * own_address.h - finds the addresses at which other nodes reach this one
 *
 * It reads the options, and collects the facts from which address_choice.h chooses.
 *
 * Threads: control.
 */
#pragma once

#include "gossip/address_choice.h"

#include <vibemq/conf.h>

/* An address of this node, as other nodes are told. */
typedef struct {
	NodeAddress address;
	bool is_chosen; /* neither configured nor bound, so it is checked again now and then */
	Evidence  evidence;
	Listening listening;
	bool      adds_ipv6; /* the node listens at [::] beside 0.0.0.0 */
} OwnAddress;

/* The addresses that the seeds and the host name have. */
typedef struct KnownNames KnownNames;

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
 * If that is every address of the machine, own_address_update() has to choose one. `own` has the
 * bound address at first. Blocks while DNS is asked.
 */
bool own_address_init(OwnAddress *own, const VmqConf *conf, const char *key,
                      const char *advertise_key, GError **error);

/* Whether the address was chosen, and the machine does not have it any more. */
bool own_address_is_lost(const OwnAddress *own);

/*
 * Chooses the address again, and returns whether it has changed. `heard` is the source of gossip that
 * was just accepted, or NULL. `is_unreached` is as in Surroundings.
 */
bool own_address_update(OwnAddress *own, const KnownNames *names, const NodeAddress *heard,
                        bool is_unreached);

/* Updates `adds_ipv6`, and returns whether it has changed. */
bool own_address_update_ipv6(OwnAddress *own);

/* Resolves as many names as the first choice needs, and blocks meanwhile. */
KnownNames *known_names_new(char *const *seeds);
void        known_names_set_seeds(KnownNames *names, const NodeAddress *seeds, unsigned n);
void        known_names_free(KnownNames *names); /* accepts NULL */
