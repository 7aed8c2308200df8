/* SPDX-License-Identifier: Apache-2.0 */
/*
 * cover.h - topic filters as the gossip value `subscriptions`, which has a largest size
 *
 * VibeMQ reads the filters of a node from one gossip key, and one datagram must have room for it.
 * When they take too much, filters with the same first level are replaced by "level/#", and if that
 * is not enough, all by "#". Then the node receives messages that it has no use for, but it misses
 * none. Only topics that begin with $ can be missing, if they have too many first levels: "#" does
 * not match them.
 *
 * A change and the value cost as much as their own size, however many filters there are.
 *
 * Pure.
 */
#pragma once

#include <vibemq/types.h>

typedef struct Cover Cover;

/* The keys of `filters`, sorted with strcmp(), are filters without $share. It must outlive the cover. */
Cover *cover_new(GTree *filters);
void   cover_free(Cover *cover);

/* Call these when a filter was added to the tree, or was removed there. */
void cover_add(Cover *cover, const char *filter);
void cover_remove(Cover *cover, const char *filter);

/* Returns a sorted JSON array of at most `max_bytes`, which must suffice for "#". */
char *cover_to_json(const Cover *cover, size_t max_bytes);

/* The strings of a JSON array; NULL if it is anything else. */
GPtrArray *cover_from_json(VmqBytes json);
