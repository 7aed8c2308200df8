/* SPDX-License-Identifier: Apache-2.0 */
/*
 * listener.h - a listener without a socket, instead of net/listener/listener.c
 *
 * The test changes its options, and passes streams to conn_accept() itself.
 */
#pragma once

#include "net/listener/listener.h"

struct Listener {
	ListenerOptions  options;
	_Atomic unsigned n_conns; /* any worker changes it */
};

extern Listener fake_listener;
