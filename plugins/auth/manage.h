/* SPDX-License-Identifier: Apache-2.0 */
/*
 * manage.h - the commands that make and list the users and roles of accounts.h
 *
 * Threads: worker 0. Passwords are hashed on a thread of vmq_offload().
 */
#pragma once

#include "settings.h"

#include <vibemq/broker.h>

/* `settings` stays valid, and always has the present ones. Call this in init(). */
void manage_start(VmqHost *host, _Atomic(Settings *) *settings);
