/* SPDX-License-Identifier: Apache-2.0 */
/* health.h - warnings from the health checks of our own plugins; not installed, so it may change */
#pragma once

#include <vibemq/control.h>

/* The code of the warning that advises one thread for an export. No remedy then advises more. */
#define VMQ_WARNING_EXPORT_THREADS "export_threads"

/*
 * Adds a warning, which "health", "status" and the console show, and which leaves the health status
 * as it is. `code` is one word for programs. A text that several nodes give is shown once.
 */
VMQ_EXPORT void vmq_health_warn(VmqHealth *health, const char *code, const char *text);
