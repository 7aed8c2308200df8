/* SPDX-License-Identifier: Apache-2.0 */
/*
 * drift.h - notices settings that differ between the nodes
 *
 * The broker and its plugins add digests of their settings (<internal/digest.h>). Every few seconds
 * each node asks all nodes for theirs, with the internal command "digests-here". A difference that
 * lasts is logged, and becomes a warning or a problem of the health status.
 *
 * Only nodes that answer are compared. Stand-ins lack the command.
 *
 * Threads: the control thread.
 */
#pragma once

#include <internal/digest.h>

/* Call it after the plugins have added their digests, and not in a stand-in. */
void drift_start(void);
void drift_stop(void);

/* As vmq_digest_add(), for a short value that messages show as it is. */
void drift_add_value(const VmqDigestKind *kind, const char *name, const char *value);
