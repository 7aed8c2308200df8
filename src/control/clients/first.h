/* SPDX-License-Identifier: Apache-2.0 */
/* first.h - the internal command clients-first, from which EMQX's API makes its pages of clients */
#pragma once

#include <vibemq/control.h>

extern const VmqCommand first_commands[];
