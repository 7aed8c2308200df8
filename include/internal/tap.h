/* SPDX-License-Identifier: Apache-2.0 */
/* tap.h - additions to <vibemq/tap.h> for our own plugins; not installed, so they may change */
#pragma once

#include <vibemq/tap.h>

/*
 * As vmq_taps_set(), but taps[i] gets no message that matches one of the filters in excluded[i].
 * NULL follows the last filter. `excluded` and each of its lists may be NULL.
 */
VMQ_EXPORT void vmq_taps_set_excluding(const VmqTap *taps, char **const *excluded, unsigned n);

/* Whether a message is the copy of one with QoS 0, for which no publisher waits. Any worker. */
VMQ_EXPORT bool vmq_tap_is_of_qos0(VmqBytes topic, VmqBytes properties);

/* A dead letter that is sent again has this bit in the label's digit for the QoS. 0.2.0 ignores it. */
#define VMQ_TAP_RESENT 4
