/* SPDX-License-Identifier: Apache-2.0 */
/*
 * publishing.h - the commands "publish" and "bulk-publish"
 *
 * The answer "published" gives the same guarantee as a PUBACK: ask.c holds it back until the
 * journal has stored the message. The commands are throttled like one publishing client, so that
 * they cannot overload the link to another node.
 */
#pragma once

#include <internal/compose.h>

extern const VmqCommand publishing_commands[];

/* Returns why a publishing client would have to wait now, or NULL. */
const char *publishing_explain_wait(void);

typedef enum { PUBLISH_ACCEPTED, PUBLISH_NO_SUBSCRIBERS, PUBLISH_REFUSED } PublishResult;

/*
 * Publishes one message now, as the command "publish" does, with the plugins' hooks and the topics
 * that `request` allows. Adds the line "published", or an error if the message is refused.
 */
PublishResult publishing_submit(const Composed *message, const VmqRequest *request,
                                VmqAnswer *answer);
