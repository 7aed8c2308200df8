/* SPDX-License-Identifier: Apache-2.0 */
/* losses.h - tells the verdict and the timeline which consumer has lost messages; not installed */
#pragma once

#include <vibemq/types.h>

/* As an operator knows it. */
typedef struct {
	const char *kind; /* a static word, such as "group" */
	const char *name;
	const char *mount; /* interned; NULL: none */
} VmqConsumer;

/* Each kind has its own room, so that many clients cannot hide an export. */
typedef enum {
	VMQ_LOSS_OF_SERVICE, /* a group, an export, a bridge or another node */
	VMQ_LOSS_OF_CLIENT,
	VMQ_LOSS_DEAD_LETTER,
	VMQ_LOSS_ROUTINE, /* changes no verdict: see session/limits/consumer.h; or the message had expired */
	VMQ_N_LOSS_KINDS,
} VmqLossKind;

/* `why` is a static text, and `n` may be 0. Any worker may call this for each message. */
VMQ_EXPORT void vmq_losses_note(VmqLossKind kind, const VmqConsumer *consumer, uint64_t n,
                                const char *why);

/* limits.health_max_wait; 0: no wait changes the verdict. */
VMQ_EXPORT uint32_t vmq_health_get_max_wait_ms(void);
