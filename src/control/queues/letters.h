/* SPDX-License-Identifier: Apache-2.0 */
/* letters.h - the commands that count, show, resend and discard dead letters */
#pragma once

#include <vibemq/control.h>

extern const VmqCommand letters_commands[];
