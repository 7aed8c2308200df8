/* SPDX-License-Identifier: Apache-2.0 */
/*
 * on_subscribe.c - a filter has the answer: "a=0" is a QoS, "a=151" a reason code, "a=deny" a verdict
 *
 * "a=greet" sends a message, "a=echo" one on the filter's own topic, and "a=rooms" two below "hall/a=rooms".
 * A level such as "a=add:x.y" calls a function with "x/y": see call_function().
 * A PUBLISH whose topic ends with "send", "sink", "add", "remove" or "thread"
 * calls a function with its payload. The client "ann" is sent a welcome on the topic `word`, if that is set.
 */
#include "tiny.h"

static VmqReason
send_to(const VmqClient *client, const char *topic, uint8_t qos)
{
	VmqDraft draft = VMQ_DRAFT_INIT;

	draft.topic = vmq_bytes(topic);
	draft.qos = qos;
	return vmq_client_send(client, &draft);
}

/* "send0" to "send2" have that QoS. "many" sends 1500 messages, which is more than a queue holds. */
static VmqReason
call_function(const Tiny *tiny, const VmqClient *client, const char *name, const char *argument)
{
	if (g_str_has_prefix(name, "send"))
		return send_to(client, argument, (uint8_t) (name[strlen("send")] - '0'));
	if (g_str_equal(name, "add"))
		return vmq_client_subscribe(client, argument, 1);
	if (g_str_equal(name, "remove"))
		return vmq_client_unsubscribe(client, argument);
	if (g_str_equal(name, "publish"))
		return tiny_publish(tiny, argument, "");

	VmqReason reason = VMQ_REASON_SUCCESS;

	for (unsigned i = 0; i < 1500 && reason == VMQ_REASON_SUCCESS; i++)
		reason = send_to(client, argument, 0);
	return reason;
}

static void
call_functions(const Tiny *tiny, const VmqSubscribe *subscribe)
{
	g_auto(GStrv) levels = g_strsplit(subscribe->filter, "/", 0);

	for (char **level = levels; *level != NULL; level++) {
		g_autofree char *word = tiny_word_for(tiny, *level);
		char            *colon = word != NULL ? strchr(word, ':') : NULL;

		if (colon == NULL)
			continue;
		*colon = '\0';
		g_strdelimit(colon + 1, ".", '/');
		tiny_say(tiny, "result", "%u",
		         call_function(tiny, subscribe->client, word, colon + 1));
	}
}

static VmqVerdict
on_subscribe(void *state, VmqSubscribe *subscribe)
{
	g_autofree char *word = tiny_word_for(state, subscribe->filter);

	tiny_say(state, "on_subscribe", "%s %s %s %u %d", vmq_client_get_id(subscribe->client),
	         subscribe->filter, tiny_or_none(subscribe->group), subscribe->qos,
	         subscribe->is_new);
	call_functions(state, subscribe);
	if (g_strcmp0(word, "greet") == 0)
		send_to(subscribe->client, "greeting", 0);
	if (g_strcmp0(word, "echo") == 0)
		tiny_say(state, "result", "%u", send_to(subscribe->client, subscribe->filter, 0));
	if (g_strcmp0(word, "rooms") == 0) {
		tiny_say(state, "result", "%u", send_to(subscribe->client, "hall/a=rooms/key", 0));
		tiny_say(state, "result", "%u", send_to(subscribe->client, "hall/a=rooms/door", 0));
	}
	if (word == NULL || !g_ascii_isdigit(*word))
		return tiny_verdict(word);

	uint8_t number = (uint8_t) g_ascii_strtoull(word, NULL, 10);

	if (number > 2)
		return vmq_subscribe_refuse(subscribe, (VmqReason) number, "one\ntwo\xef\xbf\xbf.");
	subscribe->qos = number;
	return VMQ_NEXT;
}

static void
on_unsubscribe(void *state, const VmqSubscribe *subscribe)
{
	tiny_say(state, "on_unsubscribe", "%s %s", subscribe->filter,
	         tiny_or_none(subscribe->group));
}

static void *
send_from_thread(void *client)
{
	return GUINT_TO_POINTER(send_to(client, "t", 0));
}

static VmqVerdict
on_publish(void *state, VmqPublish *publish)
{
	const VmqDraft  *draft = publish->draft;
	g_autofree char *order = g_strndup((const char *) draft->topic.data, draft->topic.size);
	g_autofree char *text = g_strndup((const char *) draft->payload.data, draft->payload.size);
	g_autoptr(VmqMsg) msg = vmq_msg_new(draft);
	unsigned reason = 0;

	if (g_str_has_suffix(order, "send"))
		reason = send_to(publish->client, text, 0);
	else if (g_str_has_suffix(order, "sink"))
		vmq_sink_send(draft->publisher, msg);
	else if (g_str_has_suffix(order, "add"))
		reason = vmq_client_subscribe(publish->client, text, 1);
	else if (g_str_has_suffix(order, "remove"))
		reason = vmq_client_unsubscribe(publish->client, text);
	else if (g_str_has_suffix(order, "thread"))
		reason = GPOINTER_TO_UINT(g_thread_join(
			g_thread_new("wrong", send_from_thread, (void *) publish->client)));
	else
		return VMQ_NEXT;
	tiny_say(state, "result", "%u", reason);
	return draft->is_will ? VMQ_NEXT : VMQ_TAKE;
}

static VmqVerdict
on_authorize(void *state, VmqAccess *access)
{
	if (g_str_equal(access->topic, "nested"))
		tiny_say(state, "nested", "%u", vmq_client_subscribe(access->client, "nested", 0));
	return VMQ_NEXT;
}

static void
on_client_online(void *state, const VmqClient *client)
{
	const Tiny *tiny = state;

	if (tiny->word != NULL && g_str_has_prefix(vmq_client_get_id(client), "ann"))
		send_to(client, tiny->word, 1);
}

TINY_PLUGIN(on_subscribe, .on_subscribe = on_subscribe, .on_unsubscribe = on_unsubscribe,
            .on_publish = on_publish, .on_authorize = on_authorize,
            .on_client_online = on_client_online);
