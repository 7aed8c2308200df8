/* SPDX-License-Identifier: Apache-2.0 */
/*
 * health_check.h - tells a load balancer's health check from a client that uses the wrong protocol
 *
 * Threads: any.
 */
#pragma once

#include <vibemq/types.h>

/* No version of MQTT has this protocol level. A health check that sends it needs no password. */
#define HEALTH_CHECK_LEVEL 0

/* `first` are the first bytes of a connection, which its listener has not accepted. */
bool health_check_matches(VmqBytes first);
