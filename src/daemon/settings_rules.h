/* SPDX-License-Identifier: Apache-2.0 */
/*
 * settings_rules.h - reads the limits that can differ by client or by shared group
 *
 * Threads: control.
 * Memory:  the rules point into the configuration tree.
 */
#pragma once

#include "core/common/limits.h"

#include <vibemq/conf.h>

/* The tables for the entries of limits.clients and limits.groups. */
extern const VmqOption settings_rules_client_options[];
extern const VmqOption settings_rules_group_options[];

/* Reads both lists and Limits.of_others from the section `limits`, which has been checked. */
bool settings_rules_read(const VmqConf *section, Limits *limits, GError **error);

/* Warns of entries for clients that also shorten the queues of their groups. `root` is the whole tree. */
void settings_rules_warn_of_groups(const VmqConf *root, const Limits *limits);
