/* SPDX-License-Identifier: Apache-2.0 */
/* disk_wait.c - a client's message that waits for room on the disk */
#include "net/disk_wait.h"

#include "base/container.h"

#include <stdatomic.h>
#include <string.h>

#define CHECK_MS 250

static atomic_uint n_waiting;

unsigned
disk_waits_count(void)
{
	return n_waiting;
}

static void
on_timer(Timer *timer)
{
	const DiskWait *wait = container_of(timer, DiskWait, timer);

	worker_set_timer(worker_here(), timer, vmq_now_ms() + CHECK_MS);
	wait->check(wait->owner);
}

static VmqBytes
keep(DiskWait *wait, VmqBytes bytes)
{
	VmqBytes copy = {wait->bytes + wait->size, bytes.size};

	if (bytes.size > 0)
		memcpy(wait->bytes + wait->size, bytes.data, bytes.size);
	wait->size += bytes.size;
	return copy;
}

DiskWait *
disk_wait_new(const VmqDraft *draft, const MqttPublish *publish, void (*check)(void *owner),
              void *owner)
{
	DiskWait *wait = g_malloc(sizeof(*wait) + draft->topic.size + draft->properties.size +
	                          draft->payload.size);

	*wait = (DiskWait){.draft = *draft,
	                   .head = {.qos = publish->qos,
	                            .retain = publish->retain,
	                            .dup = publish->dup,
	                            .packet_id = publish->packet_id},
	                   .drained_ms = vmq_now_ms(),
	                   .check = check,
	                   .owner = owner,
	                   .timer.func = on_timer};
	wait->draft.topic = keep(wait, draft->topic);
	wait->draft.properties = keep(wait, draft->properties);
	wait->draft.payload = keep(wait, draft->payload);
	worker_set_timer(worker_here(), &wait->timer, vmq_now_ms() + CHECK_MS);
	n_waiting++;
	return wait;
}

void
disk_wait_free(DiskWait *wait)
{
	worker_stop_timer(worker_here(), &wait->timer);
	n_waiting--;
	g_free(wait);
}
