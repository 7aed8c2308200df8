/* SPDX-License-Identifier: Apache-2.0 */
/* filters.h - the filters of a peer's clients, to which its sink subscribes */
#pragma once

#include "relay/common/profile.h"

typedef struct Filters Filters;

Filters *filters_new(Peer *peer);
void     filters_free(Filters *filters);

void filters_add(Filters *filters, const char *text);
void filters_subscribe(const Filters *filters); /* the sink, which was just opened, to all */

/* A SUBSCRIPTION_SYNC or SUBSCRIPTION_UPDATE frame. When many have come, the link pauses for a turn. */
void filters_take(Filters *filters, Link *link, const Frame *frame);

/* The peer has sent all its filters since the last SUBSCRIPTION_SYNC. They are *told* until that link ends. */
void filters_take_end(Filters *filters);
void filters_lose_link(Filters *filters);
bool filters_are_told(const Filters *filters);

/* Ignored while a link tells them. In the first minutes after that link broke, filters are only added. */
void filters_take_gossip(Filters *filters, const GPtrArray *texts);

size_t filters_count(const Filters *filters);
bool   filters_match_all(const Filters *filters); /* "#" is among them */
