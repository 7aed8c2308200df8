/* SPDX-License-Identifier: Apache-2.0 */
/*
 * crossings.h - finds the retained messages that have crossed on the line
 *
 * If both brokers change a topic at once, each may end with the other's message. The order in which packets
 * arrive does not tell, because a message can wait in a queue while an acknowledgement passes it.
 *
 * So a topic is watched from when it is sent, until it has been quiet for a second and the queue there is empty.
 * If this broker then has a message from there, the bridge asks what the other one retains (questions.h). If that is the
 * sent message, or nothing, it sends the local one back, so the other broker's change wins.
 *
 * A broker may refuse the question, and need not show the bridge its own message. Where silence therefore proves
 * nothing, the messages count as crossed if the one from there came before the acknowledgement.
 *
 * Threads: control.
 * Memory:  an entry for each watched topic.
 */
#pragma once

#include "retained/mirror.h"

typedef struct Crossings Crossings;

/* Each step is due after this time, which is also how long a topic must have been quiet. */
#define CROSSING_MS 1000

Crossings *crossings_new(void);
void       crossings_free(Crossings *crossings);
void       crossings_end(Crossings *crossings); /* the next connection compares all topics anyway */

/* A retained message of a topic that goes both ways is sent, or has been taken by the other broker. */
void crossings_sent(Crossings *crossings, const Message *message, int64_t now_ms);
void crossings_taken(Crossings *crossings, const char *key, Digest payload, int64_t now_ms);

/* Any retained message comes from there. */
void crossings_received(Crossings *crossings, const Message *message, int64_t now_ms);

/* Whether a topic has been quiet since before this time. */
bool crossings_are_due(const Crossings *crossings, int64_t quiet_ms);

/* The queue there was empty after that time. Ends the watch of these topics, or adds their keys to `asked`. */
void crossings_review(Crossings *crossings, const Mirror *mirror, int64_t quiet_ms,
                      GPtrArray *asked);

/* Whether a question for this key may be open, and whether it is still worth asking. */
bool crossings_is_asked(const Crossings *crossings, const char *key);
bool crossings_needs_answer(const Crossings *crossings, const char *key);

/*
 * Returns whether this message for such a key is the answer, which is never forwarded. Unless its Subscription
 * Identifier makes that `is_certain`, an answer repeats a payload that has passed in one direction or the other.
 */
bool crossings_take_answer(Crossings *crossings, const Message *message, bool is_certain);

/* Whether the other broker has shown that it has no message with this key, or hides it. */
typedef bool (*CrossingAbsentFunc)(void *data, const char *key);

/* The questions are over. Adds copies of the keys whose message has to be sent back to `differing`. */
void crossings_conclude(Crossings *crossings, CrossingAbsentFunc is_absent, void *data,
                        GPtrArray *differing);
