/* SPDX-License-Identifier: Apache-2.0 */
/*
 * collect.h - what this node answers to a few commands, which have short answers
 *
 * Owner:   who calls collect_new().        Threads: control.
 */
#pragma once

#include <json-glib/json-glib.h>

#include <vibemq/control.h>

typedef struct Collect Collect;

/* Takes all lines. The caller of collect_new() frees `collect`, at once or later. */
typedef void (*CollectFunc)(JsonArray *lines, void *data);

/* Runs each of the `commands`, which end with NULL. The plugins may have only some of them. */
Collect *collect_new(const char *const *commands, CollectFunc func, void *data);
void     collect_free(Collect *collect); /* accepts NULL */
