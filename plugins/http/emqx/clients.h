/* SPDX-License-Identifier: Apache-2.0 */
/* clients.h - the routes of EMQX's API that list clients and end their sessions */
#pragma once

#include "call.h"

void clients_list(Call *call);
void clients_get(Call *call);
void clients_delete(Call *call);
