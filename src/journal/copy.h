/* SPDX-License-Identifier: Apache-2.0 */
/*
 * copy.h - a copy of another node's journal, and how units are packed for it
 *
 * Packed units follow each other, each with its size in front. So they can be cut anywhere.
 */
#pragma once

#include "journal/image.h"

#include <vibemq/journal.h>

void copy_pack_unit(GByteArray *out, VmqBytes unit);

/* What vmq_journal_extend() will say of the copy when it is packed. Returns the copy. */
VmqJournalCopy *copy_set_extent(VmqJournalCopy *copy, VmqJournalExtent extent);

VmqJournalCopy *copy_new_for(Image *image); /* takes it over */

/* Frees the copy, but not its image, which it returns. */
Image *copy_take_image(VmqJournalCopy *copy);
