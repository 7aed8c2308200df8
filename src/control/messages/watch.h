/* SPDX-License-Identifier: Apache-2.0 */
/* watch.h - the command trace */
#pragma once

#include <vibemq/control.h>

extern const VmqCommand watch_commands[];
