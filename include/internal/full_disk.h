/* SPDX-License-Identifier: Apache-2.0 */
/* full_disk.h - what a cluster needs to judge a full disk; not installed, so it may change */
#pragma once

#include <vibemq/types.h>

/* Returns limits.hide_outages, which a reload can change. Any worker. */
VMQ_EXPORT bool vmq_hides_outages(void);

/* The size of the journal's files, as its plugin has told it. Any thread. */
VMQ_EXPORT void     vmq_journal_set_file_bytes(uint64_t n_bytes);
VMQ_EXPORT uint64_t vmq_journal_get_file_bytes(void);

/* Returns roughly the size of all retained messages. Any thread. */
VMQ_EXPORT uint64_t vmq_retained_get_bytes(void);
