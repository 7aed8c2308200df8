/* SPDX-License-Identifier: Apache-2.0 */
/* publish.h - the route of EMQX's API that publishes a message */
#pragma once

#include "call.h"

void publish_post(Call *call);
