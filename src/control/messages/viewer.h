/* SPDX-License-Identifier: Apache-2.0 */
/*
 * viewer.h - the message stream: the lines of "trace --values"
 *
 * Each node reports the messages that were published to it, so none is listed twice. The members
 * for a message's properties have the names and forms of the arguments of the command publish.
 *
 * Threads: control.
 */
#pragma once

#include <vibemq/control.h>

typedef struct Viewer Viewer;

/* Returns NULL in a stand-in, or with an error in `answer` if limits.max_viewers is reached. */
Viewer *viewer_new(const char *pattern, const char *filter, VmqAnswer *answer);
void    viewer_free(Viewer *viewer);

/* Adds the messages that have come since the last call, as far as they fit into one part. */
void viewer_put_news(Viewer *viewer, const VmqRequest *request, VmqAnswer *answer);
