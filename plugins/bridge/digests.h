/* SPDX-License-Identifier: Apache-2.0 */
/*
 * digests.h - has the nodes compare their bridges
 *
 * Threads: control.
 */
#pragma once

#include <vibemq/conf.h>

/* For the start and each reload. `all` has the RemoteSettings that were read from the section. */
void digests_tell(const GPtrArray *all, const VmqConf *conf);
