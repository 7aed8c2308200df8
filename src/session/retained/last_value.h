/* SPDX-License-Identifier: Apache-2.0 */
/*
 * last_value.h - makes a subscriber end with the retained message that the store has
 *
 * Messages from different workers or nodes reach a session in any order. A retained message is *late* if
 * the client may already have a later one of its topic. The stored message is then repeated behind it.
 * docs/internals/relay.md has the rules and their reasons.
 *
 * Owner:   one session.        Threads: the session's worker only.
 * Memory:  a topic and 40 bytes for each topic whose last message was late.
 */
#pragma once

#include "queue/delivery.h"
#include "session/session.h"

/* A retained message is sent. If it is late, session_pump() runs at the end of the turn. */
void last_value_note_sent(Session *session, const Delivery *delivery);

/*
 * Passes the repetitions that are due to `offer`, which takes them. Does nothing while the session moves,
 * or while its client reads a queue on disk, because the stored messages may still come by themselves.
 */
void last_value_repeat(Session *session, void (*offer)(Session *, Delivery));
