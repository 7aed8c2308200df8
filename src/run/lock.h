/* SPDX-License-Identifier: Apache-2.0 */
/*
 * lock.h - a lock for data that two threads seldom want at once
 *
 * Threads: any. Do not call a hook, a sink or a mailbox while holding the lock. It is not recursive.
 */
#pragma once

#include <pthread.h>

typedef pthread_mutex_t Lock;

#define LOCK_INIT PTHREAD_MUTEX_INITIALIZER

static inline void
lock_take(Lock *lock)
{
	pthread_mutex_lock(lock);
}

static inline void
lock_release(Lock *lock)
{
	pthread_mutex_unlock(lock);
}
