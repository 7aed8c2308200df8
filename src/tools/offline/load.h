/* SPDX-License-Identifier: Apache-2.0 */
/* load.h - makes an image from lines, and a journal from an image */
#pragma once

#include "journal/image.h"
#include "tools/offline/repack.h"

#include "disk.h"

#include <stdio.h>

/*
 * Reads lines as in line.h, in the order of records_foreach(). Everything is checked, because the
 * broker trusts its journal. Returns NULL and the number of the line if one is wrong.
 */
Image *load_read(FILE *in, Repacking *repacking, GError **error);

/* Writes a new journal into the folder. After a crash it is there as a whole or empty. */
bool load_write(const Image *image, Disk *disk, GError **error);
