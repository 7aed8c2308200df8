/* SPDX-License-Identifier: Apache-2.0 */
/*
 * thinning.h - keeps retained messages from the disk that were replaced before they were written
 *
 * Threads: any.
 */
#pragma once

#include "base/buf.h"

/*
 * CommitOps.thin_out. The units have only retained messages, and the CLOCK for their times. Of each topic
 * the message stays that a reader would keep. A unit that has no message left is empty afterwards.
 */
void thin_out_units(Buf *units, size_t n);
