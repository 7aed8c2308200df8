/* SPDX-License-Identifier: Apache-2.0 */
/*
 * stranded.h - finds data that was stored while the %u of a mount point was plain text
 *
 * docs/internals/stored-formats.md says which data that is.
 *
 * Threads: control.
 */
#pragma once

#include "daemon/settings.h"
#include "journal/image.h"

/* Warns of each such mount point that no listener reaches. */
void stranded_report(const Settings *settings, const Image *image);
