/* SPDX-License-Identifier: Apache-2.0 */
/*
 * parsed_files.h - what the daemon does for <internal/parsed_files.h>
 *
 * Threads: control, unless a function says otherwise.
 */
#pragma once

#include <internal/parsed_files.h>

/* Whether this reload has listed a file. */
bool parsed_files_are_listed(void);

/* Reads and parses the listed files. On any thread, while control neither lists nor gets a file. */
void parsed_files_read(void);

/* Ends a start or a reload. Only the files to which a plugin has a reference stay known. */
void parsed_files_end(void);
