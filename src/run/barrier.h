/* SPDX-License-Identifier: Apache-2.0 */
/*
 * barrier.h - control waits for the other workers without a turn of its own
 *
 * vmq_retire() needs turns on control, and what runs in those can give the workers new calls.
 *
 * Threads: control, outside its loop.
 */
#pragma once

/* Blocks until each other worker has run the calls of vmq_invoke() that it has now. */
void barrier_await_workers(void);
