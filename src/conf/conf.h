/* SPDX-License-Identifier: Apache-2.0 */
/*
 * conf.h - loads a configuration and checks it against tables of options
 *
 * The functions that read values are in <vibemq/conf.h>.
 *
 * Fails: an error names the file, line and column, and what to write instead.
 */
#pragma once

#include "conf/node.h"

#include <vibemq/conf.h>

/*
 * Adds the place of a key, or of the section if `key` is NULL, to an error from elsewhere, which
 * keeps its domain. Does nothing if `conf` is NULL, since the value is then a default.
 */
void conf_prefix_place(const VmqConf *conf, const char *key, GError **error);

/*
 * Checks that every key is known, and every value valid and in its range. Adds sections that were
 * left out, unless they have a required key.
 */
bool conf_check(VmqConf *mapping, const VmqOption *options, GError **error);

/* The same for the section of a plugin, in which the broker reads the keys `name` and `file`. */
bool conf_check_section(VmqConf *section, const VmqOption *options, GError **error);

/*
 * Lets the checks on this thread go on after a mistake that the rest does not depend on, and add its GError to
 * `mistakes`. A key whose remedy is to remove it is then removed. NULL ends that. Returns the earlier array.
 */
GPtrArray *conf_collect_mistakes(GPtrArray *mistakes);

/* For such a mistake: takes the error and returns true, if mistakes are collected. */
bool conf_pass_over(GError **error);

/* Whether `key` has the same value in both sections, which were checked against the same table. */
bool conf_is_same(const VmqConf *a, const VmqConf *b, const char *key);

/*
 * Loads a file, merges the *.yaml and *.yml files of the folder conf.d beside it into it, in the
 * order of their names, and then applies the environment. With `path` NULL there is only the
 * environment. The tree is not checked.
 */
VmqConf *conf_load_all(const char *path, GError **error);

/*
 * Applies the variables VIBEMQ__SECTION__KEY of an environment as in environ(7). Their keys are not
 * checked yet; conf_check() names the variable if a key is unknown.
 */
bool conf_override(VmqConf *root, const char *const *environment, GError **error);
