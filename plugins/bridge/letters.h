/* SPDX-License-Identifier: Apache-2.0 */
/*
 * letters.h - the dead letters of a bridge
 *
 * Their owner is the local session, "bridge.NAME". A letter has the form of an export's copy (<vibemq/tap.h>), with
 * the topic "$export/$bridge/NAME", to which the bridge subscribes. So a resent letter reaches the bridge at any
 * node, and no client can read or forge one.
 *
 * Threads: control.
 */
#pragma once

#include "retained/notes.h"

typedef struct Letters Letters;

void letters_register_counter(void);

Letters *letters_new(const char *name);
void     letters_free(Letters *letters);

const char *letters_get_topic(const Letters *letters);
uint64_t    letters_count(const Letters *letters); /* those that wait on this node */

/* Keeps a message of this broker, with its local topic. Returns as vmq_dead_letters_keep(). */
bool letters_keep(void *letters, const Message *message, const char *why);

/*
 * If the message is a resent letter, turns it into the original. That keeps its retain flag only if this broker
 * still retains the same payload, and its expiry is 0 if it has expired. Returns the age of the letter in
 * milliseconds, or -1 for any other message.
 */
int64_t letters_unwrap(const Letters *letters, Message *message);
