/* SPDX-License-Identifier: Apache-2.0 */
/*
 * bulk.h - the filters of a sink that has very many: see vmq_bulk_subscribe()
 *
 * The router has their hashes (route/hashed.h). The journal gets their outline (route/outline.h),
 * which hardly ever changes, so most subscriptions write nothing.
 *
 * Owner:   a sink of a plugin.        Threads: the worker of the sink.
 */
#pragma once

#include "route/outline.h"

#include <vibemq/sink.h>

typedef struct Bulk Bulk;

/* `on_outline` is called whenever the outline has changed. `grant_flags` are those of a Match. */
typedef void (*BulkOutlineFunc)(void *data, const Outline *outline);
Bulk *bulk_new(VmqAddr sink, uint8_t grant_flags, BulkOutlineFunc on_outline, void *data);
void  bulk_free(Bulk *bulk); /* accepts NULL */

bool   bulk_add(Bulk *bulk, const char *filter); /* false: it cannot be kept this way */
void   bulk_remove(Bulk *bulk, const char *filter);
void   bulk_begin_list(Bulk *bulk);
void   bulk_end_list(Bulk *bulk);
size_t bulk_count(const Bulk *bulk);
