/* SPDX-License-Identifier: Apache-2.0 */
/* delayed.h - the commands delayed and delayed-cancel */
#pragma once

#include <vibemq/control.h>

extern const VmqCommand delayed_commands[];
