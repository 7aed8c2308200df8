/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sparkplug.c - makes the broker a Sparkplug Aware MQTT Server (Sparkplug 3.0, 10.1.4)
 *
 * It retains a copy of each birth certificate, and sets the time of death certificates.
 */
#include <internal/own_plugin.h>
#include <vibemq/plugin.h>

#include <string.h>

#define CERTIFICATES "$sparkplug/certificates/"
#define NODE_BIRTH   "spBv1.0/+/NBIRTH/+"
#define DEVICE_BIRTH "spBv1.0/+/DBIRTH/+/+"
#define NODE_DEATH   "spBv1.0/+/NDEATH/+"

/* The field `timestamp` of a payload: number 1, a varint. */
#define TIMESTAMP_TAG   0x08
#define TIMESTAMP_BYTES 11

typedef struct {
	uint8_t **deaths; /* the last payload that each worker has made; NULL: none */
} Sparkplug;

/*
 * Appends the field to the payload, which may have it already: in Protocol Buffers the last value of a
 * field counts.
 */
static VmqBytes
set_timestamp(uint8_t **made, VmqBytes payload, uint64_t ms)
{
	uint8_t *bytes = g_malloc(payload.size + TIMESTAMP_BYTES);
	size_t   size = payload.size;

	memcpy(bytes, payload.data, size);
	bytes[size++] = TIMESTAMP_TAG;
	for (; ms >= 0x80; ms >>= 7)
		bytes[size++] = (uint8_t) (ms | 0x80);
	bytes[size++] = (uint8_t) ms;
	*made = bytes;
	return (VmqBytes){bytes, size};
}

static void
on_rewrite(void *state, VmqDraft *draft)
{
	const Sparkplug *self = state;
	uint8_t        **made = &self->deaths[vmq_worker_here()];

	g_clear_pointer(made, g_free);
	if (draft->origin != NULL) /* the node that it was published to has done this */
		return;
	draft->has_copy = vmq_filter_matches(NODE_BIRTH, draft->topic) ||
	                  vmq_filter_matches(DEVICE_BIRTH, draft->topic);
	if (draft->payload.size > 0 && vmq_filter_matches(NODE_DEATH, draft->topic))
		draft->payload =
			set_timestamp(made, draft->payload, (uint64_t) (g_get_real_time() / 1000));
}

static void *
init(VmqHost *host, const VmqConf *conf, GError **error)
{
	Sparkplug *self = g_new0(Sparkplug, 1);

	(void) conf;
	(void) error; /* nothing can fail here */
	self->deaths = g_new0(uint8_t *, vmq_workers());
	vmq_set_copy_prefix(host, CERTIFICATES);
	return self;
}

static void
end(void *state)
{
	Sparkplug *self = state;

	for (unsigned i = 0; i < vmq_workers(); i++)
		g_free(self->deaths[i]);
	g_free(self->deaths);
	g_free(self);
}

static const VmqHooks hooks = {VMQ_HOOKS_INIT, .on_rewrite = on_rewrite};

VMQ_OWN_PLUGIN;
VMQ_PLUGIN_DEFINE(sparkplug, "Keeps birth certificates of Sparkplug", NULL, &hooks, init, end);
