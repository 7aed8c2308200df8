/* SPDX-License-Identifier: Apache-2.0 */
/* threads.h - additions to the threads of vibemq/loop.h, for the broker and its own plugins */
#pragma once

#include <vibemq/loop.h>

/*
 * Like vmq_serial_new(), with the name that `top -H` shows. The first 15 bytes of `name` are copied.
 * vibemqd(8) lists the names.
 */
VMQ_EXPORT VmqSerial *vmq_serial_new_named(const char *name);

/*
 * Lets the pool of vmq_offload() grow, so that four threads are left for other jobs while `n_hashes`
 * passwords are checked. The cluster's coordinator must not wait behind passwords. Any thread.
 */
VMQ_EXPORT void vmq_offload_reserve(unsigned n_hashes);
