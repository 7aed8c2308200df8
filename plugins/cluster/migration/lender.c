/* SPDX-License-Identifier: Apache-2.0 */
/* lender.c - sends a message that several sessions wait for to a peer only once */
#include "migration/lender.h"

#include "migration/digest.h"

/* An offer is repeated after this time. So many are open at once. */
#define OFFER_MS   50
#define MAX_OFFERS 64

#define BUSY_MS 5
#define IDLE_MS 500

/* Loans of a message end when no session has left with it for so long. */
#define UNUSED_MS (INT64_C(10) * 60 * 1000)

/* No further loan is sent while so much of moves waits for the peer. */
#define MAX_WAITING_KIB (4 * 1024)

typedef enum {
	LOAN_OFFERED,
	LOAN_WANTED,
	LOAN_SENDING, /* in this turn: the unit of another worker could get into the journal first */
	LOAN_SENT,
} LoanState;

typedef struct {
	uint64_t    number; /* first, as its key */
	const char *peer;   /* interned */
	LoanState   state;
	int64_t     offered_ms;
} Loan;

typedef struct {
	VmqMsg    *msg;
	GPtrArray *loans; /* at most one for each peer */
	int64_t    used_ms;
	MsgDigest  digest; /* of size 0 until control needs it */
} Lent;

static struct {
	Cluster   *cluster;
	VmqTimer  *timer;
	VmqCounter n_sent;
	LenderTell tell;
	bool       has_forgotten; /* during on_timer(), where sending can end a link */

	GPtrArray  *requests; /* that are not ready */
	GHashTable *messages; /* VmqMsg -> Lent; NULL: the lender has stopped */
	GHashTable *loans;    /* a set, by number */
} lender;

static void
loan_free(void *loan)
{
	g_hash_table_remove(lender.loans, loan);
	g_free(loan);
}

static void
lent_free(void *data)
{
	Lent *lent = data;

	g_ptr_array_unref(lent->loans);
	vmq_msg_unref(lent->msg);
	g_free(lent);
}

static Loan *
find_loan(const Lent *lent, const char *peer)
{
	for (guint i = 0; lent != NULL && i < lent->loans->len; i++)
		if (g_str_equal(((const Loan *) lent->loans->pdata[i])->peer, peer))
			return lent->loans->pdata[i];
	return NULL;
}

/* ---- sessions that leave ---- */

static void
use_loan(VmqMsg *msg, const char *peer)
{
	Lent *lent = g_hash_table_lookup(lender.messages, msg);
	Loan *loan = find_loan(lent, peer);

	if (lent == NULL) {
		lent = g_new(Lent, 1);
		*lent = (Lent){vmq_msg_ref(msg),
		               .loans = g_ptr_array_new_with_free_func(loan_free)};
		g_hash_table_insert(lender.messages, msg, lent);
	}
	lent->used_ms = vmq_now_ms();
	if (loan != NULL)
		return;
	loan = g_new(Loan, 1);
	*loan = (Loan){((uint64_t) g_random_int() << 31 ^ g_random_int()) + 1, peer, LOAN_OFFERED,
	               0};
	if (vmq_msg_get_payload(msg).size < DIGEST_LEAST_BYTES)
		loan->state = LOAN_WANTED;
	g_ptr_array_add(lent->loans, loan);
	g_hash_table_add(lender.loans, loan);
}

/* The worker of a session fills it. Then it belongs to control until it is ready. It counts references. */
typedef struct {
	const char  *peer;
	GHashTable  *numbers; /* VmqMsg -> uint64_t; 0: it travels with the session */
	_Atomic bool is_ready;
} Request;

static void
request_clear(void *request)
{
	g_hash_table_unref(((Request *) request)->numbers);
}

static void
request_unref(void *request)
{
	g_atomic_rc_box_release_full(request, request_clear);
}

/* Returns false while one of its loans has not been sent. */
static bool
fulfil(Request *request)
{
	GHashTableIter iter;
	gpointer       msg, number;

	g_hash_table_iter_init(&iter, request->numbers);
	while (g_hash_table_iter_next(&iter, &msg, &number)) {
		const Loan *loan =
			find_loan(g_hash_table_lookup(lender.messages, msg), request->peer);

		if (loan != NULL && loan->state != LOAN_SENT)
			return false;
		*(uint64_t *) number = loan != NULL ? loan->number : 0;
	}
	request->is_ready = true;
	return true;
}

static void
on_request(void *data)
{
	Request       *request = data;
	GHashTableIter iter;
	gpointer       msg;

	if (lender.timer == NULL || !g_hash_table_contains(lender.cluster->peers, request->peer)) {
		request->is_ready = true;
		request_unref(request);
		return;
	}
	g_hash_table_iter_init(&iter, request->numbers);
	while (g_hash_table_iter_next(&iter, &msg, NULL))
		use_loan(msg, request->peer);
	g_ptr_array_add(lender.requests, request);
	vmq_timer_set(lender.timer, 0);
}

/* ---- on the worker of the session ---- */

static uint64_t
ask_for(VmqMsg *msg, void *data)
{
	Move    *move = data;
	Request *request = move->loans;

	if (!vmq_msg_is_shared(msg))
		return 0;
	if (request == NULL) {
		request = move->loans = g_atomic_rc_box_new0(Request);
		move->free_loans = request_unref;
		request->peer = move->other;
		request->numbers =
			g_hash_table_new_full(NULL, NULL, (GDestroyNotify) vmq_msg_unref, g_free);
	}
	g_hash_table_insert(request->numbers, vmq_msg_ref(msg), g_new0(uint64_t, 1));
	return VMQ_LOAN_PENDING;
}

static uint64_t
look_up(VmqMsg *msg, void *request)
{
	const uint64_t *number = g_hash_table_lookup(((const Request *) request)->numbers, msg);

	return number != NULL ? *number : 0;
}

/* A session asks only once, or a stream of large messages could keep it here for ever. */
bool
lender_lend(Move *move)
{
	Request *request = move->loans;

	if (request != NULL)
		return request->is_ready && vmq_session_lend(move->session, look_up, request);
	if (vmq_session_lend(move->session, ask_for, move))
		return true;
	vmq_invoke(0, on_request, g_atomic_rc_box_acquire(move->loans), request_unref);
	return false;
}

/* ---- sending ---- */

typedef struct {
	Loan   *loan;
	Lent   *lent;
	VmqAddr sink;
} Wanted;

static void
send_records(VmqBytes records, void *data)
{
	const Wanted *wanted = data;
	g_autoptr(VmqMsg) msg = move_message_new(&(MoveMessage){
		.type = MOVE_LOAN, .number = wanted->loan->number, .records = records});

	vmq_sink_send_kept(wanted->sink, msg);
}

static void
offer(const Peer *peer, Lent *lent, Loan *loan)
{
	if (vmq_now_ms() - loan->offered_ms < OFFER_MS)
		return;
	if (lent->digest.size_le == 0)
		lent->digest = digest_of(lent->msg);
	loan->offered_ms = vmq_now_ms();
	lender.tell(peer, &(MoveMessage){.type = MOVE_OFFER,
	                                 .number = loan->number,
	                                 .claim = vmq_msg_get_expiry_s(lent->msg),
	                                 .records = {(const uint8_t *) &lent->digest,
	                                             sizeof(lent->digest)}});
}

void
lender_take_answer(const MoveMessage *found)
{
	Loan *loan = g_hash_table_lookup(lender.loans, &found->number);

	if (loan != NULL && loan->state == LOAN_OFFERED)
		loan->state = found->flags & MOVE_NONE ? LOAN_WANTED : LOAN_SENT;
}

static void
send_if_room(const Peer *peer, Wanted *wanted)
{
	SpoolLoad *load = spool_get_load(peer_get_spool(peer));
	bool       has_room = g_atomic_int_get(&load->n_here) < MAX_WAITING_KIB;

	g_atomic_rc_box_release(load);
	if (!has_room)
		return;
	wanted->loan->state = LOAN_SENDING;
	wanted->sink = peer_get_sink(peer);
	vmq_loan_pack(wanted->lent->msg, send_records, wanted);
	vmq_counter_add(lender.n_sent, 1);
}

/* Adds to the array of Wanted. Returns whether the loans of the message end. */
static gboolean
review(gpointer msg, gpointer value, gpointer all_wanted)
{
	Lent *lent = value;

	if (!vmq_msg_is_shared(msg) || vmq_now_ms() - lent->used_ms > UNUSED_MS)
		return TRUE;
	for (guint i = 0; i < lent->loans->len; i++) {
		Wanted wanted = {.loan = lent->loans->pdata[i], .lent = lent};

		if (wanted.loan->state < LOAN_SENDING)
			g_array_append_val((GArray *) all_wanted, wanted);
		else
			wanted.loan->state = LOAN_SENT;
	}
	return FALSE;
}

static void
on_timer(void *unused)
{
	g_autoptr(GArray) wanted = g_array_new(FALSE, FALSE, sizeof(Wanted));

	(void) unused;
	g_hash_table_foreach_remove(lender.messages, review, wanted);
	for (guint i = lender.requests->len; i-- > 0;)
		if (fulfil(lender.requests->pdata[i]))
			g_ptr_array_remove_index_fast(lender.requests, i);
	if (g_hash_table_size(lender.messages) > 0)
		vmq_timer_set(lender.timer, wanted->len > 0 ? BUSY_MS : IDLE_MS);
	lender.has_forgotten = false;
	for (guint i = 0, n_offers = 0; i < wanted->len && !lender.has_forgotten; i++) {
		Wanted     *one = &g_array_index(wanted, Wanted, i);
		const Peer *peer = g_hash_table_lookup(lender.cluster->peers, one->loan->peer);

		if (peer == NULL || vmq_addr_is_none(peer_get_sink(peer)))
			continue;
		if (one->loan->state == LOAN_WANTED)
			send_if_room(peer, one);
		else if (peer_has_links(peer) && n_offers++ < MAX_OFFERS)
			offer(peer, one->lent, one->loan);
	}
}

/* ---- peers ---- */

bool
lender_serves(const Peer *peer)
{
	FOR_EACH_PEER (other, peer->cluster)
		if (peer_is_listed(other) && peer_get_dialled(other) == NULL)
			return false;
	return peer_is_listed(peer);
}

bool
lender_uses(uint64_t number)
{
	return lender.loans != NULL && g_hash_table_contains(lender.loans, &number);
}

static gboolean
remove_loan(gpointer msg, gpointer value, gpointer peer)
{
	const Lent *lent = value;

	(void) msg;
	g_ptr_array_remove_fast(lent->loans, find_loan(lent, peer));
	return lent->loans->len == 0;
}

void
lender_forget(const Peer *peer)
{
	lender.has_forgotten = true;
	if (lender.messages != NULL)
		g_hash_table_foreach_remove(lender.messages, remove_loan, peer->key);
}

/* ---- life ---- */

void
lender_start(Cluster *cluster, LenderTell tell)
{
	lender.tell = tell;
	lender.cluster = cluster;
	lender.timer = vmq_timer_new(on_timer, NULL);
	lender.n_sent = vmq_counter_register(
		"vibemq_cluster_messages_lent_total",
		"Messages that were sent to a node once for all sessions that move there");
	lender.requests = g_ptr_array_new_with_free_func(request_unref);
	lender.messages = g_hash_table_new_full(NULL, NULL, NULL, lent_free);
	lender.loans = g_hash_table_new(g_int64_hash, g_int64_equal);
}

void
lender_stop(void)
{
	g_clear_pointer(&lender.timer, vmq_timer_free);
	g_clear_pointer(&lender.requests, g_ptr_array_unref);
	g_clear_pointer(&lender.messages, g_hash_table_unref);
	g_clear_pointer(&lender.loans, g_hash_table_unref);
}
