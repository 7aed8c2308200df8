/* SPDX-License-Identifier: Apache-2.0 */
/* vibemq.h - includes all public headers */
#pragma once

#include <vibemq/plugin.h>
#include <vibemq/text.h>
