/* SPDX-License-Identifier: Apache-2.0 */
/* tap.h - additions to <vibemq/tap.h> for our own plugins; not installed, so they may change */
#pragma once

#include <vibemq/tap.h>

/*
 * As vmq_taps_set(), but taps[i] gets no message that matches one of the filters in excluded[i].
 * NULL follows the last filter. `excluded` and each of its lists may be NULL. has_query[i] tells the
 * command "why" that the export may still skip a message; `has_query` may be NULL, too.
 *
 * On a broker without a cluster, the taps that want a message share one copy, which has the topic of the first
 * of them. Journals, segments and backups keep that topic. So the queue of "$export/b" can have a message
 * with the topic "$export/a", and its reader must ignore the topic.
 */
VMQ_EXPORT void vmq_taps_set_excluding(const VmqTap *taps, char **const *excluded,
                                       const bool *has_query, unsigned n);

/* Whether a message is the copy of one with QoS 0, for which no publisher waits. Any worker. */
VMQ_EXPORT bool vmq_tap_is_of_qos0(VmqBytes topic, VmqBytes properties);

/* A dead letter that is sent again has this bit in the label's digit for the QoS; with --retain, in the next one, too. */
#define VMQ_TAP_RESENT 4

/*
 * 16 more digits follow the label, except in old data. They say how the wall clock was set when the message arrived:
 * 24 bits stand for the node and this boot of its machine, and 40 have the wall clock minus the uptime, in seconds.
 * Until the machine boots again, that node can therefore tell how far its clock has been set since.
 *
 * `time_ns` and `then` are from a label; `then` is 0 if it lacks these digits. Any thread.
 */
#define VMQ_TAP_CLOCK_SIZE 16

/* If the message expires, 8 digits with its Message Expiry Interval follow those for the clock. */
#define VMQ_TAP_EXPIRY_AT   (VMQ_TAP_LABEL_SIZE + VMQ_TAP_CLOCK_SIZE)
#define VMQ_TAP_EXPIRY_SIZE 8

VMQ_EXPORT uint64_t vmq_tap_read_clock(void);

/* The arrival by the clock as it is set `now`. It is `time_ns` if that is not known, or cannot be right. */
VMQ_EXPORT uint64_t vmq_tap_correct_ns(uint64_t time_ns, uint64_t then, uint64_t now);

/* The time since the arrival, which setting the clock does not raise. */
VMQ_EXPORT int64_t vmq_tap_get_age_ms(uint64_t time_ns, uint64_t then);
