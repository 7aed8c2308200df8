/* SPDX-License-Identifier: Apache-2.0 */
/*
 * loop.h - the event loops of the workers: file descriptors, timers and calls between threads
 *
 * A worker is a thread with an event loop. Worker 0 is the control thread, on which a plugin's
 * init(), exit() and most notifications run. A turn is one iteration of a loop. Nothing that runs
 * on a worker may block: vmq_offload() is for short work, a thread of the plugin's own for slow I/O.
 *
 * Threads: watches and timers belong to the worker that made them, and are used and freed there.
 * Memory:  the caller of a _new function frees the object. It may do so at any time, also in the
 *          object's own callback.
 */
#pragma once

#include <vibemq/types.h>

G_BEGIN_DECLS

typedef struct VmqWatch VmqWatch;
typedef struct VmqTimer VmqTimer;

typedef enum { VMQ_IO_READ = 1, VMQ_IO_WRITE = 2, VMQ_IO_ERROR = 4 } VmqIo;

/* Called in every turn in which the file descriptor is ready (level-triggered). */
typedef void (*VmqWatchFunc)(int fd, VmqIo ready, void *data);

VMQ_EXPORT VmqWatch *vmq_watch_new(int fd, VmqIo wanted, VmqWatchFunc func, void *data);
VMQ_EXPORT void      vmq_watch_set(VmqWatch *watch, VmqIo wanted);
VMQ_EXPORT void      vmq_watch_free(VmqWatch *watch); /* does not close the fd; accepts NULL */

/* A timer calls `func` once, `in_ms` after it was set. Setting it again replaces the old time. */
typedef void (*VmqTimerFunc)(void *data);

VMQ_EXPORT VmqTimer *vmq_timer_new(VmqTimerFunc func, void *data);
VMQ_EXPORT void      vmq_timer_set(VmqTimer *timer, unsigned in_ms);
VMQ_EXPORT void      vmq_timer_stop(VmqTimer *timer);
VMQ_EXPORT void      vmq_timer_free(VmqTimer *timer); /* accepts NULL */

/* The monotonic time at which this worker's turn began, in milliseconds. */
VMQ_EXPORT int64_t vmq_now_ms(void);

typedef void (*VmqInvokeFunc)(void *data);

/*
 * Calls func(data) on a worker, in a later turn. Calls from one thread to one worker run in the
 * order in which they were made. If the broker ends before that, drop(data) is called instead,
 * unless `drop` is NULL.
 *
 * Threads: any. While the broker ends, only calls from control are sure not to run during exit().
 */
VMQ_EXPORT void     vmq_invoke(unsigned worker, VmqInvokeFunc func, void *data, VmqInvokeFunc drop);
VMQ_EXPORT unsigned vmq_workers(void);       /* the number of workers */
VMQ_EXPORT unsigned vmq_worker_here(void);   /* the number of this thread's worker */

/*
 * Frees data that other workers may still be reading: calls destroy(data) on this worker when every
 * worker has ended its present turn. Replace the pointer to the data first.
 */
VMQ_EXPORT void vmq_retire(void *data, GDestroyNotify destroy);

/*
 * For work that is slow or may block, such as reading a file or checking a password. Calls
 * work(data) on a thread that is not a worker, and then done(data) on the worker that called
 * vmq_offload(). A job that begins while the broker ends may still run during the plugin's exit(),
 * and done() after it.
 *
 * The broker checks passwords and resolves names on the same threads. So ask other servers on
 * threads of your own, with vmq_serial_new() or a GThreadPool: else a slow one delays all logins.
 */
VMQ_EXPORT void vmq_offload(VmqInvokeFunc work, VmqInvokeFunc done, void *data);

/*
 * A thread of its own, for jobs that may block, must keep their order, and must not wait behind those
 * of vmq_offload(). Free it in exit() at the latest; that waits for its jobs, and accepts NULL.
 */
typedef struct VmqSerial VmqSerial;

VMQ_EXPORT VmqSerial *vmq_serial_new(void);
VMQ_EXPORT void       vmq_serial_free(VmqSerial *serial);

/*
 * Calls work(data) on that thread, and then done(data) on this worker: also after vmq_serial_free(),
 * and after exit(). Returns the number of the job; the first one has 1.
 *
 * Threads: any worker. Any thread if `done` is NULL.
 */
VMQ_EXPORT uint64_t vmq_serial_add(VmqSerial *serial, VmqInvokeFunc work, VmqInvokeFunc done,
                                   void *data);

/* Blocks until work() of that job has returned; for 0 not at all. Threads: any but its own. */
VMQ_EXPORT void vmq_serial_wait(VmqSerial *serial, uint64_t job);

G_END_DECLS
