/* SPDX-License-Identifier: Apache-2.0 */
/* denials.h - the commands denials and may-subscribe */
#pragma once

#include <vibemq/control.h>

extern const VmqCommand denials_commands[];
