/* SPDX-License-Identifier: Apache-2.0 */
/*
 * scanlock.h - a lock for data that changes often, and that several workers scan at once
 *
 * A write or a short read takes one mutex, however many workers there are. A scan holds that mutex
 * only to begin, so scans run in parallel, but none begins while a writer waits for the others.
 *
 * Threads: any. Do not call a hook, a sink or a mailbox while holding the lock. It is not recursive.
 */
#pragma once

#include "run/lock.h"

#include <stdbool.h>

typedef struct {
	Lock             mutex;
	pthread_rwlock_t scans;
	bool             was_scanned; /* since the last write */
} ScanLock;

#define SCANLOCK_INIT                                        \
	{                                                    \
		LOCK_INIT, PTHREAD_RWLOCK_INITIALIZER, false \
	}

static inline void
scanlock_read(ScanLock *lock)
{
	lock_take(&lock->mutex);
}

static inline void
scanlock_write(ScanLock *lock)
{
	lock_take(&lock->mutex);
	if (lock->was_scanned) {
		pthread_rwlock_wrlock(&lock->scans);
		pthread_rwlock_unlock(&lock->scans);
		lock->was_scanned = false;
	}
}

/* Ends a write or a short read. */
static inline void
scanlock_done(ScanLock *lock)
{
	lock_release(&lock->mutex);
}

static inline void
scanlock_scan(ScanLock *lock)
{
	lock_take(&lock->mutex);
	pthread_rwlock_rdlock(&lock->scans);
	lock->was_scanned = true;
	lock_release(&lock->mutex);
}

static inline void
scanlock_scan_done(ScanLock *lock)
{
	pthread_rwlock_unlock(&lock->scans);
}
