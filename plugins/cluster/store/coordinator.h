/* SPDX-License-Identifier: Apache-2.0 */
/*
 * coordinator.h - the options that say where the cluster map is kept, and the store that they describe
 *
 * `conf` is the section of the plugin. Its table has COORDINATOR_OPTIONS, cluster_id and secret_file.
 * Nothing here asks a server: one that is away must not keep a node from starting.
 *
 * Threads: control.
 */
#pragma once

#include "store/store.h"

#include <vibemq/conf.h>

extern const char *const coordinator_names[];
extern const VmqOption   coordinator_etcd_options[], coordinator_kubernetes_options[];

/* clang-format off */
#define COORDINATOR_OPTIONS \
	{.key = "coordinator", .type = VMQ_OPTION_ENUM, .fallback = "builtin", \
	 .choices = coordinator_names, \
	 .help = "where the cluster map is kept, by which the nodes agree on a failover"}, \
	{.key = "etcd", .type = VMQ_OPTION_SECTION, .section = coordinator_etcd_options, \
	 .help = "the settings of the coordinator etcd"}, \
	{.key = "kubernetes", .type = VMQ_OPTION_SECTION, \
	 .section = coordinator_kubernetes_options, \
	 .help = "the settings of the coordinator kubernetes; a pod needs none"}
/* clang-format on */

/* Checks the options, and the files that they name. */
bool coordinator_check(const VmqConf *conf, GError **error);

/* It fails where coordinator_check() does. `*store` becomes NULL for the built-in store. */
bool coordinator_open(const VmqConf *conf, Store **store, GError **error);
void coordinator_close(Store *store); /* accepts NULL; no answer comes afterwards */

const char *coordinator_get_name(const VmqConf *conf); /* static: one of coordinator_names */
