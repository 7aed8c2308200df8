/* SPDX-License-Identifier: Apache-2.0 */
/* measure.c - counters, latencies and resource usage */
#include "tools/bench/measure.h"

#include <glib.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* ---- counters ---- */

#define N_COUNTERS (sizeof(Counters) / sizeof(uint64_t))

void
counters_subtract(Counters *from, const Counters *other)
{
	for (unsigned i = 0; i < N_COUNTERS; i++)
		((uint64_t *) from)[i] -= ((const uint64_t *) other)[i];
}

void
counters_publish(Counters *shared, const Counters *own)
{
	for (unsigned i = 0; i < N_COUNTERS; i++)
		__atomic_store_n(&((uint64_t *) shared)[i], ((const uint64_t *) own)[i],
		                 __ATOMIC_RELEASE);
}

void
counters_add_shared(Counters *to, const Counters *shared)
{
	for (unsigned i = 0; i < N_COUNTERS; i++)
		((uint64_t *) to)[i] +=
			__atomic_load_n(&((const uint64_t *) shared)[i], __ATOMIC_ACQUIRE);
}

/* ---- latencies ---- */

void
histogram_clear(Histogram *histogram)
{
	memset(histogram, 0, sizeof *histogram);
}

void
histogram_merge(Histogram *into, const Histogram *from)
{
	into->count += from->count;
	into->sum += from->sum;
	if (from->max > into->max)
		into->max = from->max;
	for (unsigned i = 0; i < HISTOGRAM_N; i++)
		into->buckets[i] += from->buckets[i];
}

double
histogram_mean(const Histogram *histogram)
{
	return histogram->count > 0 ? (double) histogram->sum / (double) histogram->count : 0;
}

/* The greatest value that is counted in a bucket. */
static uint64_t
bucket_top(unsigned index)
{
	unsigned shift = index < 2 * HISTOGRAM_SUB ? 0 : index / HISTOGRAM_SUB - 1;
	uint64_t low = (uint64_t) (index - shift * HISTOGRAM_SUB) << shift;

	return low + (UINT64_C(1) << shift) - 1;
}

uint64_t
histogram_quantile(const Histogram *histogram, double part)
{
	uint64_t wanted = (uint64_t) ceil(part * (double) histogram->count);
	uint64_t seen = 0;

	if (wanted == 0)
		wanted = 1;
	for (unsigned i = 0; i + 1 < HISTOGRAM_N; i++) {
		seen += histogram->buckets[i];
		if (seen >= wanted)
			return MIN(bucket_top(i), histogram->max);
	}
	return histogram->max;
}

/* ---- resource usage ---- */

/* NULL if the file cannot be read. */
static char *
read_proc(int pid, const char *name)
{
	g_autofree char *path = g_strdup_printf("/proc/%d/%s", pid, name);
	char            *text = NULL;

	return g_file_get_contents(path, &text, NULL, NULL) ? text : NULL;
}

/* The number that follows a key such as "\nVmRSS:"; 0 if it is missing. */
static uint64_t
find_number(const char *text, const char *key)
{
	const char *at = text != NULL ? strstr(text, key) : NULL;

	return at != NULL ? strtoull(at + strlen(key), NULL, 10) : 0;
}

/* CPU time in clock ticks, for kernels without schedstat, which has nanoseconds. */
static double
read_cpu_ticks(int pid)
{
	g_autofree char *text = read_proc(pid, "stat");
	const char      *at = text != NULL ? strrchr(text, ')') : NULL; /* after the name */
	unsigned long    user, system;

	if (at == NULL || sscanf(at, ") %*c %*d %*d %*d %*d %*d %*u %*u %*u %*u %*u %lu %lu", &user,
	                         &system) != 2)
		return 0;
	return (double) (user + system) / (double) sysconf(_SC_CLK_TCK);
}

static void
add_process(Usage *usage, int pid)
{
	g_autofree char *path = g_strdup_printf("/proc/%d/task", pid);
	g_autofree char *process = read_proc(pid, "status");
	g_autoptr(GDir) threads = g_dir_open(path, 0, NULL);
	const char *thread;
	bool        has_schedstat = true;
	double      cpu_s = 0;

	while (threads != NULL && (thread = g_dir_read_name(threads)) != NULL) {
		g_autofree char *schedstat_name = g_strdup_printf("task/%s/schedstat", thread);
		g_autofree char *status_name = g_strdup_printf("task/%s/status", thread);
		g_autofree char *schedstat = read_proc(pid, schedstat_name);
		g_autofree char *status = read_proc(pid, status_name);

		if (schedstat != NULL)
			cpu_s += (double) strtoull(schedstat, NULL, 10) / 1e9;
		else
			has_schedstat = false;
		usage->voluntary_switches += find_number(status, "\nvoluntary_ctxt_switches:");
		usage->involuntary_switches += find_number(status, "\nnonvoluntary_ctxt_switches:");
	}
	usage->cpu_s += has_schedstat ? cpu_s : read_cpu_ticks(pid);
	usage->resident_kib += find_number(process, "\nVmRSS:");
	usage->peak_kib += find_number(process, "\nVmHWM:");
}

Usage
usage_of(const int *pids, unsigned n_pids)
{
	Usage usage = {0};

	for (unsigned i = 0; i < n_pids; i++)
		add_process(&usage, pids[i]);
	return usage;
}
