/* SPDX-License-Identifier: Apache-2.0 */
/* outbox.c - publishes the outputs of an export whose target is `republish` */
#include "outbox.h"

#include <internal/compose.h>
#include <vibemq/journal.h>
#include <vibemq/loop.h>

#define FIRST_PAUSE_MS   100u
#define LONGEST_PAUSE_MS 10000u

typedef enum {
	OUTBOX_OPEN,
	OUTBOX_PAUSED,  /* The broker has answered "Quota exceeded". */
	OUTBOX_PROBING, /* After the pause, one message at a time is published. */
	OUTBOX_CLOSED,
} OutboxState;

struct Outbox {
	Feed               *feed;
	const OutboxEvents *events;
	void               *data;
	OutboxState         state;
	GQueue              unsent, sent; /* Items, in the order of the export's queue. */
	unsigned            n_ignored;    /* The PUBACKs that are due for items back in `unsent`. */
	VmqTimer           *timer;
	unsigned            pause_ms;
};

static void
settle(Outbox *outbox, Item *item, Fate fate)
{
	item->fate = fate;
	outbox->events->on_settled(outbox->data, item);
}

static void
refuse(Item *item, const char *why)
{
	g_autofree char *text = g_strconcat("this broker refuses the new message: ", why, NULL);

	item_refuse(item, text);
}

/* With QoS 0, the broker's refusal would not reach the outbox. limits.max_qos does not apply. */
void
outbox_check(Item *item)
{
	const char *fault = vmq_compose_check(&(VmqDraft){.topic = item->topic,
	                                                  .payload = item->payload,
	                                                  .properties = item->properties,
	                                                  .retain = item->rewrite->output.retain});

	if (fault != NULL)
		refuse(item, fault);
}

/* The packet identifier of the input is free for the output, as each direction has its own. */
static void
publish(Outbox *outbox, Item *item)
{
	const Output   *output = &item->rewrite->output;
	MqttPublishHead head = {
		.protocol = MQTT_V5,
		.qos = output->has_qos1,
		.retain = output->retain && item->may_retain,
		.dup = item->is_dup,
		.packet_id = output->has_qos1 ? item->packet_id : 0,
		.topic = item->topic,
		.payload = item->payload,
		.properties = {item->properties.data, item->properties.size + output->headers.size},
		.expiry_s = VMQ_NO_EXPIRY,
	};
	const char *fault;

	if (item->expires) {
		int64_t age_s = MAX(vmq_now_ms() - item->arrived_ms, 0) / 1000;

		if (age_s >= item->expiry_s) {
			settle(outbox, item, FATE_EXPIRED);
			return;
		}
		head.has_expiry = true;
		head.expiry_s = item->expiry_s - (uint32_t) age_s;
	}
	outbox_check(item);
	if (item->fate == FATE_OPEN && (fault = feed_publish(outbox->feed, &head)) != NULL)
		refuse(item, fault);
	if (item->fate == FATE_REFUSED)
		settle(outbox, item, FATE_REFUSED);
	else if (head.qos == 0)
		settle(outbox, item, FATE_TAKEN);
	else
		g_queue_push_tail(&outbox->sent, item);
}

void
outbox_send(Outbox *outbox)
{
	while (outbox->unsent.length > 0 && outbox->n_ignored == 0 &&
	       (outbox->state == OUTBOX_OPEN ||
	        (outbox->state == OUTBOX_PROBING && outbox->sent.length == 0)) &&
	       feed_has_room(outbox->feed, outbox->sent.length))
		publish(outbox, g_queue_pop_head(&outbox->unsent));
	if (outbox->state == OUTBOX_PROBING && outbox->unsent.length + outbox->sent.length == 0)
		outbox->state = OUTBOX_OPEN;
}

static void
on_timer(void *data)
{
	Outbox *outbox = data;

	g_assert(outbox->state == OUTBOX_PAUSED);
	outbox->state = OUTBOX_PROBING;
	outbox_send(outbox);
}

/* The messages behind the refused one are published again, too, so that the last is the newest. */
static void
take_back(Outbox *outbox, const Item *refused, const char *why)
{
	for (Item *item = NULL; item != refused;) {
		item = g_queue_pop_tail(&outbox->sent);
		item->is_dup = true;
		outbox->n_ignored += item != refused;
		g_queue_push_head(&outbox->unsent, item);
	}
	if (outbox->state == OUTBOX_CLOSED)
		return;
	outbox->pause_ms = outbox->state == OUTBOX_OPEN
	                           ? FIRST_PAUSE_MS
	                           : MIN(2 * outbox->pause_ms, LONGEST_PAUSE_MS);
	outbox->state = OUTBOX_PAUSED;
	vmq_timer_set(outbox->timer, outbox->pause_ms);
	outbox->events->on_paused(outbox->data, why);
}

/* When the disk becomes full, a PUBACK can overtake others. */
void
outbox_take_puback(Outbox *outbox, const MqttAck *ack)
{
	GList *link = outbox->sent.head;

	while (link != NULL && ((Item *) link->data)->packet_id != ack->packet_id)
		link = link->next;
	if (link == NULL) {
		g_assert(outbox->n_ignored > 0);
		outbox->n_ignored--;
		return;
	}

	Item            *item = link->data;
	VmqBytes         detail = ack->properties.reason_string;
	g_autofree char *why = NULL;

	if (vmq_reason_is_failure(ack->reason))
		why = mqtt_has(&ack->properties, MQTT_PROP_REASON_STRING)
		              ? g_strndup((const char *) detail.data, detail.size)
		              : g_strdup(vmq_reason_name(ack->reason));
	/* The limit of retained messages may never pass, and must not hold up other messages. */
	if (ack->reason == VMQ_REASON_QUOTA_EXCEEDED &&
	    (!item->rewrite->output.retain || vmq_journal_is_full())) {
		take_back(outbox, item, why);
		return;
	}
	g_queue_delete_link(&outbox->sent, link);
	if (outbox->state == OUTBOX_PROBING && outbox->sent.length == 0)
		outbox->state = OUTBOX_OPEN;
	if (why != NULL)
		refuse(item, why);
	settle(outbox, item, why != NULL ? FATE_REFUSED : FATE_TAKEN);
}

Outbox *
outbox_new(Feed *feed, const OutboxEvents *events, void *data)
{
	Outbox *outbox = g_new(Outbox, 1);

	*outbox = (Outbox){.feed = feed, .events = events, .data = data};
	outbox->timer = vmq_timer_new(on_timer, outbox);
	return outbox;
}

void
outbox_free(Outbox *outbox)
{
	g_queue_clear_full(&outbox->unsent, item_free);
	g_queue_clear_full(&outbox->sent, item_free);
	vmq_timer_free(outbox->timer);
	g_free(outbox);
}

void
outbox_add(Outbox *outbox, Item *item)
{
	g_assert(item->fate == FATE_OPEN && item->rewrite != NULL);
	g_queue_push_tail(&outbox->unsent, item);
}

void
outbox_close(Outbox *outbox)
{
	outbox->state = OUTBOX_CLOSED;
	vmq_timer_stop(outbox->timer);
}

bool
outbox_awaits_pubacks(const Outbox *outbox)
{
	return outbox->sent.length + outbox->n_ignored > 0;
}

bool
outbox_is_blocked(const Outbox *outbox)
{
	return outbox->state == OUTBOX_PAUSED || outbox->state == OUTBOX_PROBING;
}

int64_t
outbox_get_oldest_ms(const Outbox *outbox)
{
	const GList *first = outbox->sent.head != NULL ? outbox->sent.head : outbox->unsent.head;

	return first != NULL ? ((const Item *) first->data)->arrived_ms : INT64_MAX;
}
