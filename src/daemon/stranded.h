/* SPDX-License-Identifier: Apache-2.0 */
/*
 * stranded.h - finds stored data that the configuration does not reach
 *
 * Threads: control.
 */
#pragma once

#include "daemon/settings.h"
#include "journal/image.h"

/* Warns of data that was stored while the %u of a mount point was plain text: docs/internals/stored-formats.md. */
void stranded_report(const Settings *settings, const Image *image);

/* Returns an error, to be freed, if a bridge has subscriptions but no plugin; or NULL. `image` may be NULL. */
char *stranded_find_bridge(const VmqConf *conf, const Image *image);
