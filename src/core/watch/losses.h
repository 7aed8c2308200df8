/* SPDX-License-Identifier: Apache-2.0 */
/* losses.h - sums of lost messages, in a fixed room */
#pragma once

#include <internal/losses.h>

#define LOSSES_NAMED        5
#define CONSUMER_NAME_BYTES 120

/* The verdict has another remedy for losses with this reason, because their consumer is not at fault. */
#define LOSS_OF_SEGMENT "its segment could not be read"

#define LOSS_OF_LETTERS "dead letters of" /* a kind */

/* The kind of a loss that names the publisher, as the message has reached no consumer. */
#define LOSS_OF_PUBLISHER "subscribers of the client"

typedef struct {
	const char *kind, *mount, *why;
	char        name[CONSUMER_NAME_BYTES + 2]; /* one more byte shows that it was cut */
	uint64_t    n;
} Loss;

typedef struct {
	unsigned n_named;
	Loss     named[LOSSES_NAMED];
	uint64_t n_other; /* messages of further consumers or reasons */
} Losses;

/* What all workers have noted since the last call. Control. */
Losses losses_take(VmqLossKind kind);
void   losses_merge(Losses *sum, const Losses *more);

static inline VmqConsumer
loss_get_consumer(const Loss *loss)
{
	return (VmqConsumer){loss->kind, loss->name, loss->mount};
}

/* "the group $share/a/b", shortened and escaped as in the log. The caller frees it. */
char *consumer_describe(VmqConsumer consumer);

uint64_t losses_count_dropped(void); /* since the start, without dead letters */
