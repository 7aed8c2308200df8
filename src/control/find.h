/* SPDX-License-Identifier: Apache-2.0 */
/* find.h - the command find: clients, searched and sorted, a page at a time */
#pragma once

#include <vibemq/control.h>

extern const VmqCommand find_commands[];
