/* SPDX-License-Identifier: Apache-2.0 */
/*
 * digests.h - has the nodes compare their logins, password files and ACL files
 *
 * Threads: control.
 */
#pragma once

#include "settings.h"

/* For the start and each reload. `settings` were loaded from the section `conf`. */
void digests_tell(const Settings *settings, const VmqConf *conf);
