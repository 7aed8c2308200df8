/* SPDX-License-Identifier: Apache-2.0 */
/* users.h - the routes for the users of EMQX's built-in database, and for their rules */
#pragma once

#include "call.h"

void users_list(Call *call);
void users_get(Call *call);
void users_post(Call *call);
void users_put(Call *call);
void users_delete(Call *call);

void users_get_rules(Call *call);
void users_post_rules(Call *call);
void users_put_rules(Call *call);
void users_delete_rules(Call *call);
