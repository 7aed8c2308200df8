/* SPDX-License-Identifier: Apache-2.0 */
/* confirm.c - lets SUBACK wait until the peers route messages by the new subscriptions */
#include "relay/confirm.h"

#include <vibemq/hash.h>
#include <vibemq/log.h>

/* Numbers are kept by hash. If two filters collide, one waits for the other, which does no harm. */
#define N_BUCKETS 4096

#define LOG_INTERVAL_MS 60000

/* Filters travel over the link that the peer has dialled, and groups over the other one. */
typedef enum { WAY_FILTERS, WAY_GROUPS, N_WAYS } Way;

/* Of one peer and way. */
typedef struct {
	uint64_t confirmed;
	uint64_t overdue; /* it is not waited for until it has confirmed this */

	/* Of confirm_ask_groups(): the lowest open number, or 0. */
	uint64_t    asked;
	ConfirmFunc func;
} Progress;

typedef struct {
	VmqTicket ticket;
	uint64_t  needs[N_WAYS];
	int64_t   due_ms;
} Wait;

struct Confirm {
	GHashTable *peers; /* Peer -> Progress[N_WAYS] */
	GQueue      waits;
	VmqTimer   *timer;
	VmqCounter  timeouts;
	uint64_t    last[N_WAYS];   /* the highest numbers that were given, */
	uint64_t    wanted[N_WAYS]; /* and that a SUBACK has needed */
	uint64_t    numbers[N_WAYS][N_BUCKETS];
};

static Way
get_way(const char *filter)
{
	return g_str_has_prefix(filter, "$share/") ? WAY_GROUPS : WAY_FILTERS;
}

static uint64_t *
find_number(Confirm *confirm, const char *filter)
{
	return &confirm->numbers[get_way(filter)][vmq_str_hash(filter) % N_BUCKETS];
}

static Link *
get_link(const Peer *peer, Way way)
{
	return way == WAY_FILTERS ? peer_get_accepted(peer) : peer_get_dialled(peer);
}

static bool
holds_up(const Peer *peer, const Progress *progress, uint64_t needed)
{
	return progress->confirmed < needed && progress->confirmed >= progress->overdue &&
	       peer_publishes(peer);
}

static void
give_up(const Confirm *confirm, const Peer *peer, Progress *progress, uint64_t needed)
{
	progress->overdue = needed;
	vmq_counter_add(confirm->timeouts, 1);
	vmq_info_limited(LOG_INTERVAL_MS, "cluster",
	                 "peer %s has not confirmed new subscriptions within %d ms: until it does, "
	                 "they may miss messages that are published there",
	                 peer_get_name(peer), CONFIRM_TIMEOUT_MS);
}

static bool
try_to_end(const Confirm *confirm, const Wait *wait)
{
	GHashTableIter iter;
	gpointer       peer, ways;

	g_hash_table_iter_init(&iter, confirm->peers);
	while (g_hash_table_iter_next(&iter, &peer, &ways))
		for (Way way = 0; way < N_WAYS; way++) {
			Progress *progress = (Progress *) ways + way;

			if (!holds_up(peer, progress, wait->needs[way]))
				continue;
			if (vmq_now_ms() < wait->due_ms)
				return false;
			give_up(confirm, peer, progress, wait->needs[way]);
		}
	return true;
}

/* Takes the answers that have come, and asks for those that are missing. */
static void
poll_peer(const Confirm *confirm, const Peer *peer, Progress *ways)
{
	for (Way way = 0; way < N_WAYS; way++) {
		Link *link = get_link(peer, way);

		if (link == NULL)
			continue;
		ways[way].confirmed = MAX(ways[way].confirmed, link_get_echo(link));
		if (!link_is_vibemqd(link))
			ways[way].overdue = UINT64_MAX;
		else if (ways[way].confirmed < confirm->wanted[way] && link_get_told(link) == NULL)
			link_ask_echo(link, confirm->last[way]);
	}
}

static bool
has_confirmed(const Progress *progress, uint64_t number)
{
	return progress->confirmed >= number || progress->overdue == UINT64_MAX;
}

static void
tell_groups_known(Peer *peer, Progress *progress)
{
	uint64_t first = progress->asked;

	if (first == 0 || !has_confirmed(progress, first))
		return;
	progress->asked = 0;
	progress->func(peer, first);
}

static void
on_timer(void *data)
{
	Confirm       *confirm = data;
	const Wait    *first;
	GHashTableIter iter;
	gpointer       peer, ways;

	g_hash_table_iter_init(&iter, confirm->peers);
	while (g_hash_table_iter_next(&iter, &peer, &ways)) {
		poll_peer(confirm, peer, ways);
		tell_groups_known(peer, (Progress *) ways + WAY_GROUPS);
	}
	while ((first = g_queue_peek_head(&confirm->waits)) != NULL && try_to_end(confirm, first)) {
		vmq_ticket_answer(first->ticket, VMQ_ALLOW, VMQ_REASON_SUCCESS, NULL, NULL);
		g_free(g_queue_pop_head(&confirm->waits));
	}
	if (first != NULL)
		vmq_timer_set(confirm->timer, (unsigned) (first->due_ms - vmq_now_ms()));
}

static void
poll_soon(void *confirm)
{
	vmq_timer_set(((Confirm *) confirm)->timer, 0);
}

void
confirm_note(Confirm *confirm, const char *filter)
{
	*find_number(confirm, filter) = ++confirm->last[get_way(filter)];
}

static Progress *
find_progress(const Confirm *confirm, const Peer *peer, Way way)
{
	return (Progress *) g_hash_table_lookup(confirm->peers, peer) + way;
}

bool
confirm_ask_groups(Confirm *confirm, const Peer *peer, uint64_t *number, ConfirmFunc func)
{
	Progress *progress = find_progress(confirm, peer, WAY_GROUPS);

	if (*number == 0)
		*number = confirm->last[WAY_GROUPS];
	if (has_confirmed(progress, *number))
		return true;
	if (progress->asked == 0 || progress->asked > *number)
		progress->asked = *number;
	progress->func = func;
	confirm->wanted[WAY_GROUPS] = MAX(confirm->wanted[WAY_GROUPS], *number);
	poll_soon(confirm);
	return false;
}

VmqVerdict
confirm_await(Confirm *confirm, const char *const *filters, VmqTicket ticket)
{
	Wait wait = {.ticket = ticket, .due_ms = vmq_now_ms() + CONFIRM_TIMEOUT_MS};

	for (; *filters != NULL; filters++) {
		Way      way = get_way(*filters);
		uint64_t number = *find_number(confirm, *filters);

		wait.needs[way] = MAX(wait.needs[way], number);
		confirm->wanted[way] = MAX(confirm->wanted[way], number);
	}
	poll_soon(confirm);
	if (try_to_end(confirm, &wait))
		return VMQ_NEXT;
	g_queue_push_tail(&confirm->waits, g_memdup2(&wait, sizeof(wait)));
	return VMQ_PENDING;
}

/* ---- peers ---- */

static void
on_added(Peer *peer, void *confirm)
{
	g_hash_table_insert(((Confirm *) confirm)->peers, peer, g_new0(Progress, N_WAYS));
}

static void
on_freed(Peer *peer, void *confirm)
{
	g_hash_table_remove(((Confirm *) confirm)->peers, peer);
	poll_soon(confirm);
}

static void
expect_again(Confirm *confirm, const Peer *peer, Way way)
{
	find_progress(confirm, peer, way)->overdue = 0;
	poll_soon(confirm);
}

static void
on_filters_told(Peer *peer, void *confirm)
{
	expect_again(confirm, peer, WAY_FILTERS);
}

static void
on_dialled(Peer *peer, void *confirm)
{
	expect_again(confirm, peer, WAY_GROUPS);
}

/* A link that was too full for changes of groups has now got all of them, so it can be asked. */
static void
on_drained(Peer *peer, void *confirm)
{
	if (find_progress(confirm, peer, WAY_GROUPS)->asked != 0)
		poll_soon(confirm);
}

static void
on_links_changed(G_GNUC_UNUSED Peer *peer, void *confirm)
{
	poll_soon(confirm);
}

Confirm *
confirm_new(Cluster *cluster)
{
	Confirm *confirm = g_new0(Confirm, 1);

	confirm->peers = g_hash_table_new_full(NULL, NULL, NULL, g_free);
	confirm->timer = vmq_timer_new(on_timer, confirm);
	confirm->timeouts = vmq_counter_register(
		"vibemq_cluster_suback_timeouts_total",
		"Times that SUBACK no longer waited for a peer to confirm new subscriptions");
	cluster->link.on_echo = poll_soon;
	cluster->link.echo_data = confirm;
	observers_add(cluster->observers, PEER_EVENT_ADDED, on_added, confirm);
	observers_add(cluster->observers, PEER_EVENT_FREED, on_freed, confirm);
	observers_add(cluster->observers, PEER_EVENT_INTEREST_TOLD, on_filters_told, confirm);
	observers_add(cluster->observers, PEER_EVENT_DIALLED, on_dialled, confirm);
	observers_add(cluster->observers, PEER_EVENT_DRAINED, on_drained, confirm);
	observers_add(cluster->observers, PEER_EVENT_LINKS_CHANGED, on_links_changed, confirm);
	return confirm;
}

void
confirm_free(Confirm *confirm)
{
	if (confirm == NULL)
		return;
	vmq_timer_free(confirm->timer);
	g_queue_clear_full(&confirm->waits, g_free);
	g_hash_table_unref(confirm->peers);
	g_free(confirm);
}
