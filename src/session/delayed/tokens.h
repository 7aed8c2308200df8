/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tokens.h - whether the HTTP token that has sent a delayed message may still publish it
 *
 * The plugin http supplies the tokens with vmq_tokens_set() of <internal/operators.h>.
 *
 * Threads: any worker.
 */
#pragma once

#include <vibemq/types.h>

/* An operator's name is that of its token or user, " at ", and its address. Returns the first part. */
VmqBytes delayed_get_token_name(VmqBytes operator_name);

/* Returns the VmqToken.key for an operator's name, which is valid in this turn. NULL: it is no token. */
const char *delayed_find_token_key(const char *operator_name);

/* Returns why the message must not be published, or NULL. `was_moved`: another node has accepted it. */
const char *delayed_check_token(VmqBytes key, VmqBytes topic, bool was_moved);
