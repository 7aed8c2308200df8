/* SPDX-License-Identifier: Apache-2.0 */
/*
 * options.h - the table of options, and checks of what it cannot describe
 *
 * Threads: control.
 */
#pragma once

#include <internal/options.h>

extern const VmqOption cluster_options[];

/* Names that do not resolve are no mistake, as they may later. --check-config warns of them. */
bool check_conf(const VmqConf *conf, GError **error);

/*
 * Whether sessions move with their clients, there is a cluster map, and journals fail over. Without an
 * option this is so if there is a secret.
 */
bool check_moves_sessions(const VmqConf *conf);
bool check_has_map(const VmqConf *conf);
bool check_takes_over(const VmqConf *conf);

/* Tells the command "config" these three results; see vmq_options_derive(). */
const char *check_derive_option(const VmqConf *conf, const char *key);

/* Whether a reload may change the secret and its mode. Logs what needs a restart. */
bool check_allows_reload(const VmqConf *conf, bool has_map);

/* The option `seeds`. The caller frees it. */
char **check_read_seeds(const VmqConf *conf);
