/* SPDX-License-Identifier: Apache-2.0 */
/*
 * thinning.h - keeps retained messages from the disk that were replaced before they were written
 *
 * Threads: any.
 */
#pragma once

#include "base/buf.h"

/*
 * CommitOps.thin_out. No delivery in the units refers to a retained message. Of each topic the retained
 * message stays that a reader would keep. A unit that has only its CLOCK left is empty afterwards.
 */
void thin_out_units(Buf *units, size_t n);
