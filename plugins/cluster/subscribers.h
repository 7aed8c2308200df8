/* SPDX-License-Identifier: Apache-2.0 */
/* subscribers.h - the hooks that tell the peers what the clients of this node subscribe to */
#pragma once

#include "relay/common/shared.h"

void       subscribers_on_filter_changed(void *state, const char *filter);
void       subscribers_on_group_changed(void *state, const char *group);
VmqVerdict subscribers_on_subscribed(void *state, const char *const *filters, VmqTicket ticket);

/* A GroupsTellFunc. */
void subscribers_tell_group(const Cluster *cluster, const GByteArray *frame, const char *joined);
