/* SPDX-License-Identifier: Apache-2.0 */
/*
 * permissions.h - names the command that gives the data folder back to the broker's user
 *
 * Threads: any. Both functions only look at the file system.
 */
#pragma once

/*
 * What to do because the broker may not use `obstacle`. That is the data folder, something in it, or
 * the parent of a data folder that is missing. The caller frees the text.
 */
char *permissions_advise(const char *folder, const char *obstacle);

/*
 * Logs an error about the first of the broker's files and subfolders that it may not read and write.
 * The start goes on, because the broker can run without some of them, such as its history.
 */
void permissions_report(const char *folder);
