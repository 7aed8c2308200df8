/* SPDX-License-Identifier: Apache-2.0 */
/* numbers.h - the input and output that the C programs of outages.py share */
#pragma once

#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define KEEP_ALIVE_S 60
#define EXPIRY_S     3600

/* Returns whether the library has accepted the message. */
typedef bool (*PublishFunc)(const char *topic, int qos, const char *payload);

static inline int
to_number(const char *text)
{
	return (int) strtol(text, NULL, 10);
}

static inline void
say(const char *event, int n)
{
	printf("{\"event\": \"%s\", \"n\": %d}\n", event, n);
	fflush(stdout);
}

static inline void
say_received(const void *payload, int size)
{
	char text[16];

	snprintf(text, sizeof(text), "%.*s", size, (const char *) payload);
	say("received", to_number(text));
}

static inline void
publish_lines(PublishFunc publish)
{
	char topic[100], qos[2], payload[16];

	while (scanf("%99s %1s %15s", topic, qos, payload) == 3)
		say(publish(topic, to_number(qos), payload) ? "accepted" : "declined",
		    to_number(payload));
}
