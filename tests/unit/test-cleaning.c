/* SPDX-License-Identifier: Apache-2.0 */
/*
 * test-cleaning.c - after a power cut the broker knows what it knew at a moment since the last sync
 *
 * Sessions, subscriptions, messages and retained messages change at random, and are written into
 * the log of the plugin persist, on a disk that fails at any call. Its files are small, so the log
 * is cleaned and its files are used again all the time.
 */
#include "fake/commits.h"
#include "fake/machine.h"
#include "fake/memory-disk.h"
#include "fake/outlet.h"

#include "base/log.h"
#include "core/storage/retained.h"
#include "core_fixture.h"
#include "session/session_priv.h"
#include "unit.h"
#include "wal.h"

enum {
	BLOCK = 4096,
	LARGE_BYTES = 20000, /* of some messages, so that a round takes several turns */
};

static struct {
	Disk  *disk;
	Wal   *wal;
	GRand *random;
	GPtrArray
		*views; /* what the broker has known since the last sync; the last one is present */
	unsigned n_published, n_rounds;
	uint64_t n_copied;   /* bytes that the log knows as copies */
	unsigned n_drafts;
	bool     has_failed; /* the disk */
} world;

static unsigned
below(unsigned n)
{
	return (unsigned) g_rand_int_range(world.random, 0, (gint32) n);
}

/* ---- the journal, as the plugin persist keeps it ---- */

static bool
on_commit(void *unused, const VmqBytes *units, size_t *n)
{
	uint64_t n_copied = vmq_journal_copied(NULL);

	(void) unused;
	if (!wal_commit(world.wal, units, *n, NULL))
		return false;
	wal_round_copied(world.wal, n_copied - world.n_copied);
	world.n_copied = n_copied;
	return true;
}

static bool
on_round_is_due(void *unused)
{
	(void) unused;
	return wal_round_is_due(world.wal);
}

static void
on_round_begin(void *unused)
{
	(void) unused;
	wal_round_begin(world.wal);
}

static bool
on_start(void *unused)
{
	if (!wal_is_draft(world.wal))
		return false;
	on_round_begin(unused);
	world.n_drafts++;
	if (below(2) == 0) /* the power fails again during the start */
		fake_disk_fail_at(world.disk, FAKE_ANY, below(40));
	return true;
}

static void
on_round_end(void *unused)
{
	(void) unused;
	wal_round_end(world.wal);
	world.n_rounds++;
}

static bool
on_maintain(void *unused)
{
	bool is_done;

	(void) unused;
	world.has_failed |= !wal_maintain(world.wal, &is_done, NULL);
	return false;
}

static void
on_unit(uint64_t number, VmqBytes unit, void *unused)
{
	(void) number;
	(void) unused;
	ck_assert(vmq_journal_replay(NULL, unit));
}

static void
on_damage(const WalDamage *damage, void *unused)
{
	(void) unused;
	ck_abort_msg("damage in segment %u", (unsigned) damage->segment);
}

static bool
on_progress(uint64_t n_bytes, uint64_t n_all_bytes, void *unused)
{
	(void) n_bytes;
	(void) n_all_bytes;
	(void) unused;
	return true;
}

/* Some starts must believe that the disk is too full for what they write. */
static uint64_t
count_needed(uint64_t large, void *unused)
{
	(void) unused;
	if (large == UINT64_MAX || below(2) == 0) /* the draft itself fits */
		return vmq_journal_count_needed(NULL, large);
	return UINT32_MAX;
}

static void
replay(void *unused)
{
	static const WalConfig small = {.segment_bytes = 8 * BLOCK, .round_bytes = 8 * BLOCK};
	static const WalEvents events = {on_unit, on_damage, on_progress, count_needed};

	(void) unused;
	world.wal = wal_open(world.disk, &small, &events, NULL, NULL);
	ck_assert_ptr_nonnull(world.wal);
}

static const MachineJournal journal = {.ops = {.commit = on_commit,
                                               .round_is_due = on_round_is_due,
                                               .round_begin = on_round_begin,
                                               .round_end = on_round_end,
                                               .starts_with_round = on_start,
                                               .maintain = on_maintain},
                                       .replay = replay};

/* ---- what the broker knows ---- */

static void
view_delivery(GString *out, const Delivery *delivery, unsigned packet_id)
{
	VmqBytes payload = msg_payload(delivery->msg);

	/* It begins with its number. */
	g_string_append_printf(out, " %.*s#%u", (int) MIN(payload.size, 6),
	                       (const char *) payload.data, packet_id);
}

static void
view_filter(GString *out, const Session *session, const char *filter)
{
	if (session->filters != NULL && g_tree_lookup_node(session->filters, filter) != NULL)
		g_string_append(out, filter);
}

static void
view_session(GString *out, const char *client_id)
{
	const Session *session = session_find(&(SessionOwner){.client_id = client_id});
	uint32_t       i = 0;

	if (session == NULL)
		return;
	g_string_append_printf(out, "\n%s:", client_id);
	view_filter(out, session, "x");
	view_filter(out, session, "y");
	for (const InFlight *flight; (flight = window_next(&session->window, &i)) != NULL;)
		view_delivery(out, &flight->delivery, flight->packet_id);

	const Queue *queue = &session->queue;

	for (i = 0; i < queue_size(queue).n; i++)
		view_delivery(out, queue_peek(queue, i), 0);
}

static void
view_retained(GString *out, const char *topic)
{
	g_autoptr(GPtrArray) found = retained_collect(core.retained, topic, RETAINED_ALL);

	g_string_append_printf(out, "\n%s:", topic);
	if (found->len > 0)
		view_delivery(out, &(Delivery){.msg = found->pdata[0]}, 0);
}

static char *
view(void)
{
	GString *out = g_string_new(NULL);

	view_session(out, "a");
	view_session(out, "b");
	view_retained(out, "p");
	view_retained(out, "q");
	return g_string_free(out, FALSE);
}

/* ---- what clients do ---- */

static const char *
pick(const char *one, const char *other)
{
	return below(2) == 0 ? one : other;
}

static void
publish(const char *topic, bool is_retained)
{
	int              size = below(4) == 0 ? LARGE_BYTES : 1;
	g_autofree char *payload = g_strdup_printf("%-*u", size, ++world.n_published);

	if (is_retained)
		fixture_retain(topic, below(2) == 0 ? payload : "", 1);
	else
		fixture_publish(topic, payload, 1);
}

static void
acknowledge_some(Session *session)
{
	uint16_t ids[4];
	unsigned n = 0;
	uint32_t i = 0;

	for (const InFlight *flight;
	     (flight = window_next(&session->window, &i)) != NULL && n < G_N_ELEMENTS(ids);)
		if (below(2) == 0)
			ids[n++] = flight->packet_id;
	while (n > 0)
		session_recv_puback(session, ids[--n], VMQ_REASON_SUCCESS);
}

/* A client connects, does something, and leaves. */
static void
visit(const char *client_id)
{
	FakeOutlet   outlet = {0};
	bool         is_present, has_to_end = below(30) == 0;
	SessionOwner owner = {.client_id = client_id};
	Session     *session = session_claim(&owner, has_to_end || below(30) == 0, &is_present);
	const char  *filter = pick("x", "y");

	fake_outlet_attach(
		&outlet, session,
		&(SessionTerms){.expiry_s = has_to_end ? 0 : UINT32_MAX, .receive_maximum = 4});
	session_resume(session);
	acknowledge_some(session);
	if (below(4) == 0 && !vmq_reason_is_failure(session_unsubscribe(session, filter)))
		session_pump(session);
	else if (below(2) == 0)
		session_subscribe(
			session,
			&(SubscribeRequest){.filter = filter, .qos = 1, .retain_handling = 2});
	fake_outlet_detach(&outlet, WILL_DROPPED);
	g_string_free(outlet.sent, TRUE);
}

/* Everything in a turn becomes safe together. */
static void
run_turn(void)
{
	for (unsigned n = below(4); n > 0; n--) {
		if (below(3) == 0)
			visit(pick("a", "b"));
		else
			publish(below(3) == 0 ? pick("p", "q") : pick("x", "y"), false);
		if (below(4) == 0)
			publish(pick("p", "q"), true);
	}
	if (below(20) == 0)
		retained_sweep(core.retained, 0);
	turn_once();
	g_ptr_array_add(world.views, view());
}

/* ---- the power ---- */

static bool
start(void)
{
	Limits limits = fixture_limits();

	limits.max_journal_bytes = 1 << 20;
	limits.max_queued_messages = 8;
	return machine_start(1, &limits);
}

static void
cut(void)
{
	machine_cut();
	wal_close(world.wal);
}

static void
restart(void)
{
	do {
		cut();
		fake_disk_restart(world.disk, true);
		world.has_failed = false;
	} while (!start());

	char *found = view();

	if (!g_ptr_array_find_with_equal_func(world.views, found, g_str_equal, NULL))
		ck_abort_msg("after a power cut there is:%s\nand before there was:%s\nto:%s", found,
		             (char *) world.views->pdata[0],
		             (char *) world.views->pdata[world.views->len - 1]);
	g_ptr_array_set_size(world.views, 0);
	g_ptr_array_add(world.views, found);
}

/* Returns false if the disk has failed. */
static bool
sync_some(void)
{
	unsigned n = fake_commits_pending()->len;

	if (n > 0 && !fake_commits_sync(n))
		return false;
	g_ptr_array_remove_range(world.views, 0, world.views->len - 1);
	fake_commits_maintain();
	return !world.has_failed;
}

START_TEST(a_power_cut_leaves_what_was_known_since_the_last_sync)
{
	unsigned n_cuts = 0;

	log_set_level(VMQ_LOG_ERROR); /* queues are full all the time */
	machine_journal = &journal;
	for (uint32_t seed = 0; seed < unit_rounds(200); seed++) {
		world.random = g_rand_new_with_seed(seed);
		world.disk = fake_disk_new(seed);
		world.views = g_ptr_array_new_with_free_func(g_free);
		start();
		g_ptr_array_add(world.views, view());
		for (unsigned i = 0; i < 5; i++) {
			fake_disk_fail_at(world.disk, FAKE_ANY, below(400));
			do
				run_turn();
			while (below(2) == 0 || sync_some());
			restart();
			n_cuts++;
		}
		cut();
		world.disk->free(world.disk);
		g_ptr_array_unref(world.views);
		g_rand_free(world.random);
	}
	g_print("# %u power cuts, %u rounds, %u drafts\n", n_cuts, world.n_rounds, world.n_drafts);
	ck_assert_uint_gt(world.n_drafts, 0);
	ck_assert_uint_ge(world.n_rounds, n_cuts);
}
END_TEST

UNIT_MAIN("cleaning", a_power_cut_leaves_what_was_known_since_the_last_sync)
