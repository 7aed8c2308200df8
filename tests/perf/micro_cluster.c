/* SPDX-License-Identifier: Apache-2.0 */
/* micro_cluster.c - relayed messages and gossip between nodes */
#include "micro.h"

#include "link/frame.h"
#include "simulation.h"

#define N_NODES 20
#define MAX_FRAME (1024 * 1024)
#define SETTLE_MS 120000
#define DELTA_BUDGET 8000
#define DELTA_MOST 60000
#define SOME_TIME_MS 1000
#define N_VALUES 2

/* ---- relay ---- */

/* Returns the size of the payload, or 0 if the frame is not the one that was written. */
static uint64_t
read_frame(const GByteArray *bytes_, VmqStamp stamp)
{
	Trailer     trailer = TRAILER_INIT;
	Frame       frame;
	VmqBytes    body;
	size_t      used;
	const char *why;

	if (frame_cut((VmqBytes){bytes_->data, bytes_->len}, MAX_FRAME, &body, &used) !=
	            FRAME_WHOLE ||
	    !frame_decode(body, &frame, &why) || !trailer_decode(frame.trailer, &trailer) ||
	    frame.type != FRAME_PUBLISH || trailer.stamp != stamp)
		return 0;
	return frame.payload.size;
}

static uint64_t
relay(unsigned n)
{
	g_autoptr(GByteArray) out = g_byte_array_new();
	FramePublish publish = {.topic = vmq_bytes(MICRO_TOPIC),
	                        .payload = {micro_payload, MICRO_PAYLOAD_BYTES},
	                        .qos = 1,
	                        .origin = "node1"};
	Trailer      trailer = TRAILER_INIT;
	uint64_t     results = 0;

	for (unsigned i = 0; i < n; i++) {
		trailer.stamp = (VmqStamp) (i + 1) << 16;
		out->len = 0;
		frame_put_publish(out, &publish, &trailer);
		results += read_frame(out, trailer.stamp);
	}
	return results;
}

/* ---- gossip ---- */

static void
on_key(const Node *node, const char *key, VmqBytes value, void *data)
{
	unsigned *n_keys = data;

	(void) node;
	(void) key;
	(void) value;
	if (n_keys != NULL)
		(*n_keys)++;
}

static bool
keep_all(const Node *node, void *data)
{
	(void) node;
	(void) data;
	return true;
}

/* The state of node i, which knows all other nodes. */
static State *
state_of(unsigned i, unsigned *n_keys)
{
	State *state = NULL;

	for (unsigned k = 0; k < N_NODES; k++) {
		unsigned         other = (i + k) % N_NODES;
		g_autofree char *name = g_strdup_printf("node%u", other);
		NodeId           id = {.name = g_intern_string(name), .generation = 1};

		g_assert(node_address_parse("192.0.2.1:7946", &id.address));
		id.address.ip[3] = (uint8_t) other;
		if (state == NULL)
			state = state_new(&id, on_key, n_keys);
		else
			state_add(state, &id, 1, SOME_TIME_MS);
	}
	return state;
}

/* Writes a datagram with everything that `from` knows and `to` does not. */
static void
write_delta(GByteArray *out, const State *from, const State *to, GRand *rand)
{
	g_autoptr(GArray) digest = state_digest(to, keep_all, NULL);
	DeltaRequest request = {.digest = digest,
	                        .budget = DELTA_BUDGET,
	                        .max_bytes = DELTA_MOST,
	                        .keep = keep_all,
	                        .rand = rand};
	g_autoptr(GByteArray) ops = state_delta(from, &request);

	out->len = 0;
	datagram_put_header(out, GOSSIP_ACK, 0);
	datagram_put_delta(out, ops);
}

static void
read_delta(State *to, const GByteArray *in)
{
	const char *why;
	g_autoptr(GossipMsg) msg = datagram_decode((VmqBytes){in->data, in->len}, &why);

	for (guint i = 0; msg != NULL && i < msg->deltas->len; i++)
		state_apply(to, &g_array_index(msg->deltas, NodeDelta, i), SOME_TIME_MS);
}

static uint64_t
gossip_delta(unsigned n)
{
	static const char *const values[N_VALUES] = {"[\"site/7/#\",\"site/+/line/42\"]",
	                                             "[\"site/8/#\",\"site/+/line/43\"]"};
	unsigned                 n_keys = 0;
	State                   *from = state_of(0, NULL), *to = state_of(1, &n_keys);
	GRand                   *rand = g_rand_new_with_seed(1);
	g_autoptr(GByteArray) datagram = g_byte_array_new();

	for (unsigned i = 0; i < n; i++) {
		state_set(from, "subscriptions", vmq_bytes(values[i % N_VALUES]), SOME_TIME_MS);
		write_delta(datagram, from, to, rand);
		read_delta(to, datagram);
	}
	g_rand_free(rand);
	state_free(from);
	state_free(to);
	return n_keys;
}

/* One gossip interval of the whole cluster, including the simulated network. */
static uint64_t
gossip_interval(unsigned n)
{
	Simulation *sim = sim_new(N_NODES, 1);
	uint64_t results = 0;

	sim_start_all(sim);
	if (sim_settle(sim, SETTLE_MS) >= 0) {
		sim_run(sim, (int64_t) n * SIM_INTERVAL_MS);
		results = sim_agrees(sim) ? n : 0;
	}
	sim_free(sim);
	return results;
}

const Micro micro_cluster[] = {
	{"relay", relay, MICRO_PAYLOAD_BYTES, 10000, "a frame with a message is written and read"},
	{"gossip-delta", gossip_delta, 1, 1000,
         "a change in one of 20 nodes is sent to another node"},
	{"gossip-interval", gossip_interval, 1, 20,
         "an interval of 20 nodes without changes, on a simulated network"},
	{NULL},
};
