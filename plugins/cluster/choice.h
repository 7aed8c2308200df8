/* SPDX-License-Identifier: Apache-2.0 */
/* choice.h - the hook on_choose_node: which of the nodes that are alive does something for all */
#pragma once

#include "relay/common/shared.h"

/* `state` is a Cluster. */
VmqVerdict choice_make(void *state, const char *task);
