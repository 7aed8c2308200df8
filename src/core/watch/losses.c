/* SPDX-License-Identifier: Apache-2.0 */
/* losses.c - sums of lost messages, in a fixed room */
#include "core/watch/losses.h"

#include "base/quote.h"
#include "run/lock.h"
#include "run/worker.h"

/* A worker shares its lock only with control, so workers that drop do not wait for each other. */
static Lock     locks[WORKER_MAX] = {[0 ... WORKER_MAX - 1] = LOCK_INIT};
static Losses   noted[WORKER_MAX][VMQ_N_LOSS_KINDS];
static uint64_t n_dropped[WORKER_MAX];

static void
add(Losses *sum, VmqConsumer consumer, uint64_t n, const char *why)
{
	Loss *loss = sum->named;

	for (; loss < sum->named + sum->n_named; loss++) {
		if (loss->mount == consumer.mount &&
		    strncmp(loss->name, consumer.name, CONSUMER_NAME_BYTES) == 0 &&
		    g_str_equal(loss->kind, consumer.kind) && g_str_equal(loss->why, why)) {
			loss->n += n;
			return;
		}
	}
	if (sum->n_named == LOSSES_NAMED) {
		sum->n_other += n;
		return;
	}
	sum->n_named++;
	*loss = (Loss){consumer.kind, consumer.mount, why, .n = n};
	g_strlcpy(loss->name, consumer.name, sizeof(loss->name));
}

void
vmq_losses_note(VmqLossKind kind, const VmqConsumer *consumer, uint64_t n, const char *why)
{
	if (n == 0)
		return;

	unsigned worker = vmq_worker_here();

	lock_take(&locks[worker]);
	add(&noted[worker][kind], *consumer, n, why);
	n_dropped[worker] += kind != VMQ_LOSS_DEAD_LETTER ? n : 0;
	lock_release(&locks[worker]);
}

void
losses_merge(Losses *sum, const Losses *more)
{
	for (const Loss *loss = more->named; loss < more->named + more->n_named; loss++)
		add(sum, loss_get_consumer(loss), loss->n, loss->why);
	sum->n_other += more->n_other;
}

Losses
losses_take(VmqLossKind kind)
{
	Losses sum = {0};

	for (unsigned i = 0; i < vmq_workers(); i++) {
		lock_take(&locks[i]);
		losses_merge(&sum, &noted[i][kind]);
		noted[i][kind] = (Losses){0};
		lock_release(&locks[i]);
	}
	return sum;
}

uint64_t
losses_count_dropped(void)
{
	uint64_t n = 0;

	for (unsigned i = 0; i < vmq_workers(); i++) {
		lock_take(&locks[i]);
		n += n_dropped[i];
		lock_release(&locks[i]);
	}
	return n;
}

char *
consumer_describe(VmqConsumer consumer)
{
	GString *text = g_string_new(NULL);
	size_t   size = strnlen(consumer.name, CONSUMER_NAME_BYTES);

	g_string_printf(text, "the %s ", consumer.kind);
	quote_value(text, consumer.name, size);
	if (consumer.name[size] != '\0')
		g_string_append(text, "...");
	if (consumer.mount != NULL) {
		g_string_append(text, " in ");
		quote_value(text, consumer.mount, strlen(consumer.mount));
	}
	return g_string_free(text, FALSE);
}
