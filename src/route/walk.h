/* SPDX-License-Identifier: Apache-2.0 */
/*
 * walk.h - finds the filters of a tree that match a topic
 *
 * A long walk mostly waits for memory. So it goes depth first, but takes several nodes at a time, and
 * waits for them together.
 *
 * Threads: any; the owner of the tree provides locking.
 * Memory:  during a call, 512 bytes for each level of the topic.
 */
#pragma once

#include "route/tree.h"

typedef void (*WalkFunc)(void *data, const void *value); /* the value of a node; never NULL */

/* Calls `func` for each filter that matches, in no particular order. Returns the nodes visited. */
uint64_t walk_matching(const TreeNode *root, const TreePath *topic, WalkFunc func, void *data);
