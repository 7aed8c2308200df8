/* SPDX-License-Identifier: Apache-2.0 */
/*
 * digests.h - has the nodes compare their exports
 *
 * Threads: the control thread.
 */
#pragma once

#include "common/driver.h"

/* For the start and each reload. `all` has the Settings that were read from the plugin's section. */
void digests_tell(const GPtrArray *all, const VmqConf *conf);

/* Returns a new description of the target without its hosts, which are added to `hosts`. */
char *digests_describe_target(const Settings *settings, GPtrArray *hosts);
