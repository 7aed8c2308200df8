/* SPDX-License-Identifier: Apache-2.0 */
/* memory.c - keeps the process below limits.memory_limit */
#include "core/memory/memory.h"

#include "base/control_group.h"
#include "core/common/core.h"
#include "core/common/hooks.h"
#include "core/memory/reserve.h"
#include "run/worker.h"

#include <fcntl.h>
#include <malloc.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include <internal/logins.h>
#include <vibemq/broker.h>
#include <vibemq/log.h>
#include <vibemq/loop.h>
#include <vibemq/segment.h>

#define LOOK_MS 100

#define PRESSED_PERCENT 85

/*
 * How often free memory is returned to the kernel while memory is short. It takes a while, and
 * closed connections need up to a second to free theirs.
 */
#define TRIM_MS 1500

/* The same while a stand-in runs: sessions pass through many buffers then. */
#define FAILOVER_TRIM_MS 300

/*
 * From this part of the limit on, a node of a cluster keeps no large free blocks. A stand-in may need
 * that memory at any moment, and a trim does not reach the ends of the threads' heaps.
 */
#define RETURN_DIVISOR 4
#define LARGE_BLOCK_BYTES (2 * 1024 * 1024)

/* In a failover, copies of messages count as large blocks, too. That costs page faults. */
#define FAILOVER_BLOCK_BYTES (128 * 1024)

/* Connections in each LOOK_MS while memory is short. A handshake of TLS takes 40 KiB. */
#define SHORT_ADMISSIONS 50

static _Atomic uint64_t children_bytes; /* when control last measured them */
static atomic_uint      n_admitted;     /* since then */

/* See vmq_memory_set_scratch(). The second is the resident set before that memory was taken. */
static _Atomic uint64_t scratch_bytes, before_scratch;

static _Atomic uint64_t installed_bytes; /* of the control group or machine; 0: not read yet */

/*
 * What bursts have freed stays resident until a trim. So beside what they have now, these are the
 * most since the last trim began, and while that trim runs, the most before it.
 */
static _Atomic uint64_t        burst_bytes, burst_peak, burst_earlier_peak;
static _Atomic MemoryForBursts burst_level;

static atomic_bool  is_pressed, is_tight, is_short, is_exhausted, is_overdrawn;
static VmqTimer    *timer, *spare_timer;
static int64_t      next_trim_ms, next_early_trim_ms;
static bool         is_trimming;
static uint64_t     most_seen;
static int          block_bytes; /* see return_blocks_from(); 0: glibc decides */
static MemoryRelief relieve;

bool
memory_is_short(void)
{
	return atomic_load_explicit(&is_short, memory_order_relaxed);
}

bool
memory_is_tight(void)
{
	return atomic_load_explicit(&is_tight, memory_order_relaxed) || memory_is_short();
}

bool
memory_is_exhausted(void)
{
	return atomic_load_explicit(&is_exhausted, memory_order_relaxed);
}

bool
memory_is_pressed(void)
{
	return atomic_load_explicit(&is_pressed, memory_order_relaxed) || memory_is_exhausted();
}

MemoryForBursts
memory_get_burst_level(void)
{
	return memory_is_tight() ? MEMORY_BURSTS_END : burst_level;
}

void
memory_count_burst(int64_t bytes)
{
	uint64_t now = atomic_fetch_add(&burst_bytes, (uint64_t) bytes) + (uint64_t) bytes;

	if (now > burst_peak)
		burst_peak = now;
}

bool
memory_is_overdrawn(void)
{
	return atomic_load_explicit(&is_overdrawn, memory_order_relaxed);
}

bool
memory_admit(void)
{
	return atomic_fetch_add_explicit(&n_admitted, 1, memory_order_relaxed) < SHORT_ADMISSIONS;
}

uint64_t
memory_bound(uint64_t most)
{
	if (!memory_is_short())
		return most;
	return most != 0 ? MIN(most, MEMORY_SHORT_BYTES) : MEMORY_SHORT_BYTES;
}

/* ---- measuring ---- */

/* The text is empty if the file cannot be read. */
static void
read_text(const char *path, char *text, size_t room)
{
	int     fd = open(path, O_RDONLY | O_CLOEXEC);
	ssize_t size = fd >= 0 ? read(fd, text, room - 1) : -1;

	if (fd >= 0)
		close(fd);
	text[MAX(size, 0)] = '\0';
}

/* A file statm counts pages: all, the resident ones, and those of these that belong to files. */
static uint64_t
read_resident(const char *path, bool with_files)
{
	char  text[128];
	char *end;

	read_text(path, text, sizeof(text));
	strtoull(text, &end, 10);

	uint64_t resident = strtoull(end, &end, 10);
	uint64_t of_files = with_files ? 0 : strtoull(end, NULL, 10);

	return (resident - MIN(of_files, resident)) * (uint64_t) sysconf(_SC_PAGESIZE);
}

static uint64_t
measure_with_scratch(void)
{
	return read_resident("/proc/self/statm", true);
}

/* The scratch memory may not be resident yet, so subtracting all of it could give too little. */
static uint64_t
measure(void)
{
	uint64_t scratch = scratch_bytes, before = before_scratch, bytes = measure_with_scratch();

	return MAX(bytes - MIN(scratch, bytes), MIN(before, bytes));
}

void
vmq_memory_set_scratch(uint64_t bytes)
{
	if (scratch_bytes == 0 && bytes != 0)
		before_scratch = measure_with_scratch();
	scratch_bytes = MIN(bytes, core_limits()->memory_limit / 3);
}

/* A child inherits its files in memory as its first descriptors. They are in no resident set. */
#define INHERITED_FDS 8

static uint64_t
measure_memfds(long pid)
{
	uint64_t bytes = 0;

	for (int fd = 0; fd < INHERITED_FDS; fd++) {
		char        path[64], target[sizeof("/memfd:")] = "";
		struct stat status;

		g_snprintf(path, sizeof(path), "/proc/%ld/fd/%d", pid, fd);
		if (readlink(path, target, sizeof(target) - 1) > 0 && g_str_equal(target, "/memfd:") &&
		    stat(path, &status) == 0)
			bytes += (uint64_t) status.st_blocks * 512;
	}
	return bytes;
}

/* Those that the main thread has started. They share the program and its libraries with this one. */
static uint64_t
measure_children(void)
{
	char     path[64], pids[1024];
	uint64_t bytes = 0;
	long     pid;

	g_snprintf(path, sizeof(path), "/proc/self/task/%ld/children", (long) getpid());
	read_text(path, pids, sizeof(pids));
	for (char *at = pids; (pid = strtol(at, &at, 10)) > 0 && *at == ' ';) {
		g_snprintf(path, sizeof(path), "/proc/%ld/statm", pid);
		bytes += read_resident(path, false) + measure_memfds(pid);
	}
	return bytes;
}

uint64_t
memory_now(void)
{
	children_bytes = measure_children();

	uint64_t bytes = measure() + children_bytes;

	most_seen = MAX(most_seen, bytes);
	return bytes;
}

/* The kernel may update its maximum later than we measure. */
uint64_t
memory_most(void)
{
	struct rusage usage;

	getrusage(RUSAGE_SELF, &usage);
	return MAX(most_seen, (uint64_t) usage.ru_maxrss * 1024);
}

void
memory_set_relief(MemoryRelief func)
{
	relieve = func;
}

/* Memory is short until the resident set is below this. */
static uint64_t
low_mark(uint64_t limit)
{
	return limit - limit / 20;
}

/* ---- returning memory to the kernel ---- */

/* glibc otherwise learns to keep blocks of up to 32 MiB, and twice that at the end of each thread's heap. */
static void
return_blocks_from(int bytes)
{
#ifdef HAVE_MALLOC_TRIM
	if (bytes != block_bytes) {
		mallopt(M_MMAP_THRESHOLD, bytes);
		mallopt(M_TRIM_THRESHOLD, 2 * bytes);
	}
#endif
	block_bytes = bytes;
}

void
memory_return_large_blocks(void)
{
	return_blocks_from(FAILOVER_BLOCK_BYTES);
}

/* Each worker's heap keeps so many free blocks, and all together at most this part of the limit. */
#define KEPT_BLOCKS     32
#define KEPT_MOST_BYTES (UINT64_C(16) << 20)
#define KEPT_DIVISOR    32

/*
 * glibc keeps twice the largest mapped block that was freed, see mallopt(3). Unlike a call of mallopt(),
 * freeing one neither ends that rule nor overrides return_blocks_from(). The block is never touched.
 */
void
memory_keep_blocks(size_t size)
{
	static _Thread_local uint64_t kept;
	uint64_t                      limit = vmq_memory_get_limit();
	uint64_t                      wanted = MIN((uint64_t) size * KEPT_BLOCKS, KEPT_MOST_BYTES);

	if (limit != 0)
		wanted = MIN(wanted, limit / KEPT_DIVISOR / vmq_workers());
	if (wanted <= kept)
		return;
	kept = wanted;
	g_free(g_try_malloc((gsize) wanted / 2));
}

static bool may_relieve; /* it was allowed when the present trim began */

static void
on_trim(void *unused)
{
	(void) unused;
#ifdef HAVE_MALLOC_TRIM /* musl returns memory by itself */
	malloc_trim(0);
#endif
}

static void
on_trimmed(void *unused)
{
	uint64_t limit = core_limits()->memory_limit, bytes = memory_now();

	(void) unused;
	is_trimming = false;
	burst_earlier_peak = 0;
	bytes -= children_bytes; /* nothing that is freed here would make them smaller */
	if (!may_relieve || limit == 0 || !memory_is_short() || bytes < low_mark(limit))
		return;
	relieve(bytes - low_mark(limit));
}

static void
trim(void)
{
	/* One that was only a precaution does not delay the relief. */
	int64_t *next_ms = memory_is_exhausted() ? &next_trim_ms : &next_early_trim_ms;

	if (is_trimming || vmq_now_ms() < *next_ms)
		return;
	is_trimming = true;
	burst_earlier_peak = burst_peak;
	burst_peak = burst_bytes;
	may_relieve = relieve != NULL && memory_is_exhausted();
	*next_ms = vmq_now_ms() + (children_bytes > 0 && !memory_is_exhausted() ? FAILOVER_TRIM_MS : TRIM_MS);
	vmq_offload(on_trim, on_trimmed, NULL);
}

/* ---- returning memory after a peak ---- */

/*
 * mallinfo2() and malloc_trim() visit each free block, and a thread that needs its heap waits meanwhile.
 * With 2 GB in one heap, both together took 0.4 s for 25,000 free blocks, and 2 s for 2.5 million.
 * A visit takes 0.4 microseconds, so with these pauses the looks take a 10,000th of the time.
 */
#define SPARE_MIN_PAUSE_MS   60000
#define SPARE_MAX_PAUSE_MS   (UINT64_C(24) * 3600 * 1000)
#define SPARE_BLOCK_PAUSE_MS 4

/*
 * A trim is due when the spare memory has grown by this part of the allocated memory. While the heaps have few free
 * bytes, a trim is quick, so any growth is enough. The end of each other thread's heap stays: see memory_keep_blocks().
 */
#define SPARE_DIVISOR   4
#define SPARE_FEW_BYTES (16 * 1024 * 1024)

/* Spare memory is resident, but not allocated. One job of vmq_offload() at a time uses these. */
static int64_t  least_spare_bytes; /* since the last trim, which could not return that much */
static uint64_t n_free_blocks;

static void
trim_spare(G_GNUC_UNUSED void *unused)
{
#ifdef HAVE_MALLOC_TRIM
	struct mallinfo2 heap = mallinfo2();
	int64_t          allocated = (int64_t) (heap.uordblks + heap.hblkhd);
	int64_t          spare = (int64_t) read_resident("/proc/self/statm", false) - allocated;
	int64_t          tolerated = heap.fordblks <= SPARE_FEW_BYTES ? 0 : allocated / SPARE_DIVISOR;

	n_free_blocks = heap.ordblks + heap.smblks;
	least_spare_bytes = MIN(least_spare_bytes, spare);
	if (spare - least_spare_bytes > tolerated) {
		malloc_trim(0);
		least_spare_bytes = (int64_t) read_resident("/proc/self/statm", false) - allocated;
	}
#endif
}

static void
on_spare_trimmed(G_GNUC_UNUSED void *unused)
{
	if (spare_timer != NULL)
		vmq_timer_set(spare_timer,
		              (unsigned) CLAMP(n_free_blocks * SPARE_BLOCK_PAUSE_MS,
		                               SPARE_MIN_PAUSE_MS, SPARE_MAX_PAUSE_MS));
}

/* A kept buffer never shrinks, so in the end each one would have the size of the largest output. */
static void
free_kept_buffers(G_GNUC_UNUSED void *unused)
{
	worker_free_bufs(worker_here());
}

static void
on_spare_timer(G_GNUC_UNUSED void *unused)
{
	for (unsigned i = 0; i < vmq_workers(); i++)
		vmq_invoke(i, free_kept_buffers, NULL, NULL);
	vmq_offload(trim_spare, on_spare_trimmed, NULL);
}

/* ---- measuring regularly ---- */

static void
set_short(bool now, uint64_t bytes, uint64_t limit)
{
	is_exhausted = now && bytes - MIN(bytes, children_bytes) >= low_mark(limit);
	if (atomic_exchange(&is_short, now) == now)
		return;
	if (!now) {
		vmq_info("memory",
		         "%" G_GUINT64_FORMAT " KiB in use: below limits.memory_limit again",
		         bytes / 1024);
		return;
	}
	vmq_counter_add(core.counters.memory_reached, 1);
	vmq_warn("memory",
	         "%" G_GUINT64_FORMAT " KiB in use: limits.memory_limit of %" G_GUINT64_FORMAT
	         " KiB is reached; no new sessions, subscriptions or retained messages, and the "
	         "largest queues that cannot go to disk drop messages",
	         bytes / 1024, limit / 1024);
}

static void
set_levels(uint64_t bytes, uint64_t limit)
{
	uint64_t children = children_bytes, own = bytes - MIN(bytes, children);
	uint64_t pressed = limit / 100 * PRESSED_PERCENT, peak = burst_peak;

	if (limit == 0 || own < pressed)
		burst_level = MEMORY_BURSTS_GROW;
	else
		burst_level = own < low_mark(limit) ? MEMORY_BURSTS_SHRINK : MEMORY_BURSTS_END;
	is_pressed = limit != 0 && own >= pressed + MAX(peak, burst_earlier_peak);
	is_overdrawn = limit != 0 && own >= limit / 100 * 110;
	reserve_measure(limit);
}

/* RLIMIT_DATA also counts what is not resident, such as unused stacks and holes in the heap. */
uint64_t
memory_measure_machine(void)
{
	uint64_t      pages = (uint64_t) sysconf(_SC_PHYS_PAGES);
	struct rlimit data = {RLIM_INFINITY, RLIM_INFINITY};

	getrlimit(RLIMIT_DATA, &data);
	return MIN(pages * (uint64_t) sysconf(_SC_PAGESIZE),
	           data.rlim_cur != RLIM_INFINITY ? (uint64_t) data.rlim_cur / 4 * 3 : UINT64_MAX);
}

static uint64_t
get_installed(void)
{
	uint64_t bytes = installed_bytes;

	if (bytes == 0) {
		uint64_t group = control_group_memory("/"), machine = memory_measure_machine();

		installed_bytes = bytes = MIN(group, machine);
	}
	return bytes;
}

/* Bursts end, and queues that can be sealed go to disk. */
static void
measure_growth(uint64_t bytes)
{
	int64_t sealable =
		reserve_closes_queues() ? 0 : vmq_counter_read(core.counters.queue_memory);
	uint64_t passing =
		children_bytes + MAX(burst_peak, burst_earlier_peak) + (uint64_t) MAX(sealable, 0);

	growth_measure(bytes - MIN(bytes, passing));
}

static void
on_look(void *unused)
{
	uint64_t limit = core_limits()->memory_limit;
	uint64_t bytes = memory_now();

	(void) unused;
	n_admitted = 0;
	set_levels(bytes, limit);
	measure_growth(bytes);
	is_tight = limit != 0 && hooks_has_claim() && bytes >= limit - limit / 10;
	if (limit == 0) {
		set_short(false, bytes, limit);
		return;
	}
	set_short(bytes >= (memory_is_short() ? low_mark(limit) : limit), bytes, limit);
	if (children_bytes > 0)
		memory_return_large_blocks();
	else if (block_bytes != 0 || (hooks_has_claim() && bytes >= limit / RETURN_DIVISOR))
		return_blocks_from(LARGE_BLOCK_BYTES);
	if (memory_get_burst_level() != MEMORY_BURSTS_GROW || children_bytes > 0)
		trim();
	vmq_timer_set(timer, LOOK_MS);
}

/* ---- measuring early ---- */

/* A worker measures when it has allocated 1/LOOK_PART of the limit, but at least LOOK_BYTES. */
#define LOOK_PART  128
#define LOOK_BYTES (1024 * 1024)

_Thread_local int64_t memory_until_look;

void
memory_look(void)
{
	const Limits *limits = core_limits(); /* NULL before core_start() */
	uint64_t      limit = limits != NULL ? limits->memory_limit : 0;
	uint64_t      growth_limit = limits != NULL ? growth_get_limit() : 0;

	memory_until_look = (int64_t) MAX(growth_limit / LOOK_PART, LOOK_BYTES);
	if (growth_limit == 0)
		return;

	uint64_t bytes = measure() + children_bytes;

	measure_growth(bytes);
	if (limit == 0)
		return;
	set_levels(bytes, limit);
	if (bytes >= limit)
		set_short(true, bytes, limit);
}

/* Free memory must not refuse anything. A trim takes longer in a large heap, so it is rarer there. */
#define GROWTH_TRIM_MS           2000
#define GROWTH_TRIM_BYTES_PER_MS (128 * 1024)

static void
on_growth_trimmed(G_GNUC_UNUSED void *unused)
{
	memory_look();
}

bool
memory_refuses(GrowthKind kind, uint64_t bytes)
{
	static _Atomic int64_t next_ms;

	if (!growth_refuses(kind, bytes))
		return false;
	if (core_limits()->memory_limit == 0) /* then no timer measures */
		memory_look();

	int64_t due_ms = next_ms, now_ms = vmq_now_ms();
	int64_t pause_ms =
		GROWTH_TRIM_MS + (int64_t) (growth_get_limit() / GROWTH_TRIM_BYTES_PER_MS);

	if (now_ms >= due_ms && !core.is_stopping &&
	    atomic_compare_exchange_strong(&next_ms, &due_ms, now_ms + pause_ms))
		vmq_offload(on_trim, on_growth_trimmed, NULL);
	return growth_refuses(kind, bytes);
}

bool
memory_stops_growth(GrowthKind kind)
{
	return growth_is_stopped(kind) && memory_refuses(kind, UINT64_MAX);
}

/* The worker may have planned its next measurement by a much higher limit. */
static void
look_soon(G_GNUC_UNUSED void *unused)
{
	memory_until_look = 0;
}

void
memory_watch(void)
{
	for (unsigned i = 0; timer != NULL && i < vmq_workers(); i++)
		vmq_invoke(i, look_soon, NULL, NULL);
	if (timer == NULL) {
		timer = vmq_timer_new(on_look, NULL);
		spare_timer = vmq_timer_new(on_spare_timer, NULL);
		vmq_timer_set(spare_timer, SPARE_MIN_PAUSE_MS);
	}
	installed_bytes = 0;
	on_look(NULL);
}

void
memory_end_restore(void)
{
	on_trim(NULL);
	on_look(NULL);
}

void
memory_unwatch(void)
{
	g_clear_pointer(&timer, vmq_timer_free);
	g_clear_pointer(&spare_timer, vmq_timer_free);
	is_tight = is_short = is_exhausted = false;
	set_levels(0, 0);
}

uint64_t
vmq_memory_get_limit(void)
{
	return MAX(core_limits()->memory_limit, core_limits()->node_memory_limit);
}

uint64_t
memory_get_size(void)
{
	return vmq_memory_get_limit() != 0 ? vmq_memory_get_limit() : get_installed();
}

uint64_t
vmq_memory_measure_free(void)
{
	uint64_t most = get_installed() / 100 * 80, used = measure_with_scratch() + children_bytes;

	if (core_limits()->memory_limit != 0)
		most = MIN(most, core_limits()->memory_limit / 100 * PRESSED_PERCENT);
	return most - MIN(used, most);
}

#define UNSAFE_MEMORY_DIVISOR 16

uint64_t
memory_get_max_unsafe_bytes(void)
{
	uint64_t most = core_limits()->max_journal_bytes;
	uint64_t memory = MAX(vmq_memory_get_limit(), core_limits()->machine_memory_limit);

	return memory != 0 ? MIN(most, memory / UNSAFE_MEMORY_DIVISOR + 1) : most;
}
