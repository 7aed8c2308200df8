/* SPDX-License-Identifier: Apache-2.0 */
/*
 * journal_identity.h - the broker's own part of <internal/journal_identity.h>
 *
 * Threads: control.
 */
#pragma once

/*
 * Does nothing unless the broker runs without a cluster map, on a journal of a cluster. A retired
 * journal then loses all sinks of the cluster, so that it can enter one as a new journal. Any other
 * keeps its identity and gets `was_alone`, so that its cluster recognises it and sees the new data.
 * Call it after on_started, and before sinks_end_restore().
 */
void journal_identity_detach(void);

/* Call it after journal_close(). Earlier, it would delete the facts from the journal. */
void journal_identity_close(void);
