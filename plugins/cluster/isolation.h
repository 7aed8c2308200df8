/* SPDX-License-Identifier: Apache-2.0 */
/*
 * isolation.h - notices that this node has been cut off for so long that another one may stand in for it
 *
 * Messages for its sessions then go to that process. Clients that stayed here would not get them, and
 * their queues there would overflow. So the broker sends them away; see vmq_set_cut_off().
 *
 * Owner:   the cluster.        Threads: control.
 */
#pragma once

#include "shared.h"

/* NULL if nobody would stand in for this node. isolation_free() accepts that. */
Isolation *isolation_new(Cluster *cluster, const VmqConf *conf);
void       isolation_free(Isolation *isolation);
