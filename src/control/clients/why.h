/* SPDX-License-Identifier: Apache-2.0 */
/* why.h - the command why */
#pragma once

#include <vibemq/control.h>

extern const VmqCommand why_commands[];
