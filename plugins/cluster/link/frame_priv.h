/* SPDX-License-Identifier: Apache-2.0 */
/* frame_priv.h - what decoding and encoding of frames share */
#pragma once

#include "link/frame.h"

/* The first byte of a number above 250 tells its size (PROTOCOL.md, 6.5). */
#define MARK_U16 0xFB
#define MARK_U32 0xFC
#define MARK_U64 0xFD

/* The largest encoded number. */
#define NUMBER_BYTES ((size_t) 9)

/* The types that vibemqd has added are numbered from here on (PROTOCOL.md, 7.4). */
#define FIRST_ADDED_TYPE 210

#define TRAILER_TAG       "MX\001"
#define TRAILER_TAG_BYTES 3
