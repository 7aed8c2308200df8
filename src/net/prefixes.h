/* SPDX-License-Identifier: Apache-2.0 */
/*
 * prefixes.h - topics that mean something special in EMQX: $queue/, $stream/, $exclusive/;
 * or in mosquitto: $CONTROL/. For $delayed/, see session/delayed/prefix.h.
 *
 * With limits.queue_prefix_shared, $queue/FILTER is translated when it arrives. So rights, journals and
 * other nodes only ever see a shared subscription. The other prefixes are ordinary topic levels.
 *
 * Topics and filters are those that the client wrote, without a mount point.
 *
 * Threads: any.
 */
#pragma once

#include "core/common/client.h"

/* For "$queue/FILTER" returns "$share/$queue/FILTER", to be freed, which may be invalid. Else NULL. */
char *prefixes_share_queue(const VmqClient *client, VmqBytes filter);

/* Warns if `topic` has a prefix without effect, once for each prefix while the broker runs. */
void prefixes_warn(const VmqClient *client, VmqBytes topic);

/* Whether clients with the same mount point would take this topic for a client event or a receipt. */
bool prefixes_imitate_event(VmqBytes topic);
