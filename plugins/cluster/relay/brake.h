/* SPDX-License-Identifier: Apache-2.0 */
/*
 * brake.h - slows down those who publish most to a journal that is unreachable or drains
 *
 * Until its sessions have arrived elsewhere, their messages cannot go to disk. They pile up in the spool, in
 * the stand-in, and behind the marks at the new node, and the more there are, the longer the move takes. No
 * acknowledgement tells of that. So a part of limits.memory_limit may come at once, and then a steady rate.
 *
 * Threads: control.
 */
#pragma once

#include "relay/profile.h"

typedef struct Brake Brake;

Brake *brake_new(const Peer *peer);
void   brake_free(Brake *brake);

void brake_set_linked(Brake *brake, bool is_linked);
void brake_count(Brake *brake, const VmqMsg *msg); /* each message for the peer */
