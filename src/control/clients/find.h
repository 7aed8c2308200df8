/* SPDX-License-Identifier: Apache-2.0 */
/* find.h - the command "find", which searches and sorts clients, and lists a page of them */
#pragma once

#include <vibemq/control.h>

extern const VmqCommand find_commands[];
