/* SPDX-License-Identifier: Apache-2.0 */
/* stand_in.c - this process finishes the stop that a dead node could not do */
#include "failover/stand_in.h"

#include "failover/channel.h"
#include "failover/drain.h"
#include "relay/directory.h"

#include <errno.h>
#include <fcntl.h>
#include <malloc.h>
#include <stdlib.h>
#include <sysexits.h>
#include <unistd.h>

#include <internal/replicas.h>
#include <vibemq/log.h>
#include <vibemq/segment.h>

#define READ_BYTES  ((size_t) 256 * 1024)
#define PIECE_BYTES ((size_t) 1024 * 1024)

#define TRIM_MS 250

enum { SETUP_JOURNAL, SETUP_DISK, SETUP_HAS_DISK, SETUP_HAS_COPY, SETUP_FED_MS, SETUP_N };

struct StandIn {
	Cluster *cluster;
	Channel *channel;
	bool     has_copy;
	int64_t  fed_ms;
	uint64_t end; /* of the units that the node was sent */

	VmqTimer *trim_timer;
	GQueue    reads; /* the node has been asked for the first one */
};

typedef struct {
	VmqSegmentName name;
	uint64_t       offset;
	VmqSegmentDone done;
	void          *data;
} Read;

/* ---- the journal ---- */

static VmqJournalCopy *
read_copy(int64_t fed_ms)
{
	VmqJournalCopy     *copy = vmq_journal_copy_new();
	g_autofree uint8_t *bytes = g_malloc(READ_BYTES);
	ssize_t             n;
	off_t               done = 0;

	while ((n = read(CHANNEL_COPY_FD, bytes, READ_BYTES)) > 0 &&
	       vmq_journal_copy_add(copy, (VmqBytes){bytes, (size_t) n})) {
		/* The file is in memory, and the node makes a new one for each stand-in. */
		if (fallocate(CHANNEL_COPY_FD, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, done, n) != 0)
			vmq_debug("cluster", "the replica stays in memory: %s", g_strerror(errno));
		done += n;
	}
	if (n != 0 || !vmq_journal_copy_is_complete(copy)) {
		vmq_error("cluster", "the replica of the journal cannot be restored: %s",
		          n < 0 ? g_strerror(errno) : "it is damaged, or from a later version");
		_exit(EX_DATAERR);
	}
	close(CHANNEL_COPY_FD);
	if (fed_ms != 0)
		vmq_journal_copy_set_age(copy, (uint64_t) (g_get_monotonic_time() / 1000 - fed_ms));
	return copy;
}

static void
on_empty(void *data)
{
	channel_send(((const StandIn *) data)->channel, CHANNEL_EMPTY, 0, (VmqBytes){0});
}

static void
on_fetch(void *data, uint64_t version)
{
	StandIn *stand_in = data;
	VmqHost *host = stand_in->cluster->host;

	(void) version;
	vmq_journal_follow_safe(host, 0, VMQ_FOLLOW_HOLD);
	vmq_journal_write_watermarks();
	vmq_journal_follow_begin(host);
	drain_begin(stand_in->cluster, on_empty, stand_in);
	vmq_journal_restore(host, stand_in->has_copy ? read_copy(stand_in->fed_ms) : NULL);
}

/* In pieces, so that the node needs no buffer for a whole commit. */
static void
on_take(void *data, VmqBytes units, uint64_t end)
{
	StandIn *stand_in = data;

	for (; units.size > PIECE_BYTES; units.data += PIECE_BYTES, units.size -= PIECE_BYTES)
		channel_send(stand_in->channel, CHANNEL_UNITS, stand_in->end,
		             (VmqBytes){units.data, PIECE_BYTES});
	channel_send(stand_in->channel, CHANNEL_UNITS, end, units);
	stand_in->end = end;
}

static const VmqFollowerOps follower_ops = {.take = on_take, .fetch = on_fetch};

/* ---- segments: sessions take theirs along, but the node reads those of spools ---- */

static void
ask_for_blocks(StandIn *stand_in)
{
	const Read *read = g_queue_peek_head(&stand_in->reads);

	if (read != NULL)
		channel_send(stand_in->channel, CHANNEL_READ, read->offset,
		             (VmqBytes){read->name.bytes, sizeof(read->name)});
}

static void
take_blocks(StandIn *stand_in, VmqSegmentResult result, VmqBytes bytes)
{
	g_autofree Read *read = g_queue_pop_head(&stand_in->reads);
	bool             is_ok = result == VMQ_SEGMENT_OK;
	g_autoptr(GBytes) blocks = is_ok ? g_bytes_new(bytes.data, bytes.size) : NULL;
	g_autofree char *why =
		!is_ok && bytes.size > 0 ? g_strndup((const char *) bytes.data, bytes.size) : NULL;

	ask_for_blocks(stand_in);
	if (read != NULL)
		read->done(result, blocks, why, read->data);
}

static void
on_read(void *plugin, const VmqSegmentName *name, uint64_t offset, VmqSegmentDone done, void *data)
{
	StandIn *stand_in = plugin;

	g_queue_push_tail(&stand_in->reads,
	                  g_memdup2(&(Read){*name, offset, done, data}, sizeof(Read)));
	if (stand_in->reads.length == 1)
		ask_for_blocks(stand_in);
}

/* No segment is deleted while a journal drains, so nobody needs to know which ones it uses. */
static void
on_used(G_GNUC_UNUSED void *plugin, G_GNUC_UNUSED const VmqSegmentName *name)
{
}

static void
on_unused(G_GNUC_UNUSED void *plugin, G_GNUC_UNUSED const VmqSegmentName *name,
          G_GNUC_UNUSED bool is_private)
{
}

static const VmqSegmentOps segment_ops = {
	.read = on_read, .on_used = on_used, .on_unused = on_unused};

/* ---- the node ---- */

static void
on_message(void *data, ChannelType type, uint64_t number, VmqBytes bytes)
{
	Cluster *cluster = ((const StandIn *) data)->cluster;

	if (type == CHANNEL_DIRECTORY) {
		g_autoptr(GArray) entries = channel_unpack_directory(bytes);

		directory_set(cluster, number, entries);
	} else if (type == CHANNEL_RELEASE) {
		vmq_journal_follow_safe(cluster->host, number, VMQ_FOLLOW_SAFE);
		cluster_note_release(cluster);
	} else if (type == CHANNEL_PACE) {
		vmq_journal_follow_slowest(number);
	} else if (type == CHANNEL_SNAPSHOT) {
		vmq_journal_follow_round(cluster->host);
	} else if (type == CHANNEL_BLOCKS) {
		take_blocks(data, (VmqSegmentResult) number, bytes);
	}
}

static void
on_closed(void *data)
{
	(void) data;
	_exit(EXIT_SUCCESS);
}

static const ChannelEvents channel_events = {on_message, on_closed};

/* ---- life ---- */

/* If memory does not suffice for both, the kernel must not end the node, which has clients. */
static void
prefer_as_victim(void)
{
	int fd = open("/proc/self/oom_score_adj", O_WRONLY | O_CLOEXEC);

	if (fd < 0 || write(fd, "1000", 4) != 4)
		vmq_debug("cluster", "/proc/self/oom_score_adj: %s", g_strerror(errno));
	if (fd >= 0)
		close(fd);
}

/* What this process has given away, its node may have got. */
static void
on_trim_timer(void *data)
{
	int64_t begin_us = g_get_monotonic_time();

#ifdef HAVE_MALLOC_TRIM
	malloc_trim(0);
#endif
	/* It takes at most a twentieth of the time. */
	vmq_timer_set(((const StandIn *) data)->trim_timer,
	              TRIM_MS + (unsigned) ((g_get_monotonic_time() - begin_us) / 50));
}

static bool
read_setup(guint64 numbers[SETUP_N], GError **error)
{
	const char *text = g_getenv(CHANNEL_SETUP);
	g_auto(GStrv) words = g_strsplit(text != NULL ? text : "", " ", -1);

	if (g_strv_length(words) < SETUP_FED_MS) {
		g_set_error_literal(error, G_FILE_ERROR, G_FILE_ERROR_INVAL,
		                    "this process was started as a stand-in by another version of "
		                    "vibemqd: restart that node");
		return false;
	}
	for (unsigned i = 0; i < SETUP_N && words[i] != NULL; i++)
		if (!g_ascii_string_to_unsigned(words[i], 16, 0, UINT64_MAX, &numbers[i], error))
			return false;
	return true;
}

StandIn *
stand_in_new(Cluster *cluster, const char *address, GError **error)
{
	guint64 setup[SETUP_N] = {0};

	if (!read_setup(setup, error))
		return NULL;

	StandIn *stand_in = g_new0(StandIn, 1);

	prefer_as_victim();
	stand_in->cluster = cluster;
	stand_in->trim_timer = vmq_timer_new(on_trim_timer, stand_in);
	vmq_timer_set(stand_in->trim_timer, TRIM_MS);
	stand_in->has_copy = setup[SETUP_HAS_COPY] != 0;
	stand_in->fed_ms = (int64_t) setup[SETUP_FED_MS];
	stand_in->channel = channel_new(STDIN_FILENO, &channel_events, stand_in);
	cluster->has_disk = setup[SETUP_HAS_DISK] != 0;
	cluster->is_ready = true;
	directory_set_own(cluster, setup[SETUP_JOURNAL], setup[SETUP_DISK], cluster->node_id);
	cluster_add_capability(cluster, CLUSTER_CAP_STAND_IN);
	channel_send(stand_in->channel, CHANNEL_ADDRESS, 0, vmq_bytes(address));
	vmq_journal_follow(cluster->host, &follower_ops, stand_in);
	vmq_segments_take_over(cluster->host, &segment_ops, stand_in);
	return stand_in;
}

void
stand_in_note_start(const StandIn *stand_in)
{
	int64_t n = vmq_counter_read(vmq_counter_register("vibemq_sessions", ""));

	channel_send(stand_in->channel, CHANNEL_SESSIONS, (uint64_t) n, (VmqBytes){0});
}

void
stand_in_free(StandIn *stand_in)
{
	if (stand_in == NULL)
		return;
	while (stand_in->reads.length > 0)
		take_blocks(stand_in, VMQ_SEGMENT_AWAY, (VmqBytes){0});
	channel_free(stand_in->channel);
	vmq_timer_free(stand_in->trim_timer);
	g_free(stand_in);
}
