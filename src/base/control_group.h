/* SPDX-License-Identifier: Apache-2.0 */
/*
 * control_group.h - how much memory and CPU time the control groups of this process allow
 *
 * A container, a systemd service and a Kubernetes pod each run in a control group. Its limits and
 * those of the groups above it apply. Both versions are supported: Linux, admin-guide/cgroup-v2 and
 * -v1.
 *
 * `root` is the folder that contains proc and sys: "/", except in tests.
 *
 * Threads: any.
 * Fails:   never. A file that cannot be read sets no limit.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#define CONTROL_GROUP_NO_LIMIT UINT64_MAX

/* In bytes, or CONTROL_GROUP_NO_LIMIT. */
uint64_t control_group_memory(const char *root);

/* Whether this thread's last such call has met a fault that may pass, such as too many open files. */
bool control_group_has_failed(void);

/*
 * The CPU time that the groups allow, as a number of cores, rounded up, or CONTROL_GROUP_NO_LIMIT.
 */
uint64_t control_group_cores(const char *root);

/* The number of cores that this process can use by its affinity and control groups; at least 1. */
unsigned control_group_usable_cores(void);
