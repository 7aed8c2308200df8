/* SPDX-License-Identifier: Apache-2.0 */
/* dead_letters.c - keeps messages that an export or a shared group has given up */
#include "session/dead_letters.h"

#include "base/clock.h"
#include "base/container.h"
#include "core/plugins/tap.h"
#include "journal/journal.h"
#include "journal/steady.h"
#include "mqtt/property.h"
#include "queue/reader.h"
#include "route/dispatch.h"
#include "run/brlock.h"
#include "run/worker.h"
#include "session/limits/budget.h"
#include "session/limits/consumer.h"
#include "session/limits/room.h"

#include <internal/dead_letters.h>
#include <vibemq/log.h>

#define TIME_DIGITS   12
#define ID_DIGITS     20
#define LABEL_DIGITS  24
#define EXPIRY_DIGITS 8
#define REASON_BYTES  2000

#define ENDED_MARK        'g'
#define MOST_ENDED_QUEUES 100

#define REVIEW_MS      1000
#define EXPIRE_AT_ONCE 1000
#define LINGER_MS      60000 /* an empty queue stays so long, as a restore may bring more */
#define READ_MS        60000 /* how often a first letter that is in a segment is read */
#define LOG_MS         60000
#define HURRY_MS       10 /* between two reviews that a crowded journal asks for */

/*
 * The letters of ended groups need spare room in the journal: so many times their size there, as only the next
 * compaction frees it. Those in segments need their size on the disk, of which the journal can use a part.
 */
#define SPARE_FACTOR    2
#define SEGMENT_DIVISOR 4

#define DROP_FOR_JOURNAL                                          \
	((DropReason){"the journal needs their room on the disk", \
	              core.counters.dropped_all_queues_full})

/* Other workers read the names and the atomic numbers, with the lock. */
typedef struct {
	const char      *owner, *name;
	_Atomic uint64_t n, n_due;
	_Atomic int64_t  expires_ms; /* of the first letter */
	_Atomic int64_t  warns_ms;   /* when the last quarter of that letter's time begins */
	Session         *session;
	Timer            review;
	int64_t          used_ms;
	QueueReader     *reader; /* of the first letter; NULL: no read is in progress */
	int64_t          next_read_ms;
	uint64_t         spare; /* see journal_want_spare() */
} Entry;

static struct {
	Brlock    *lock;
	GTree     *entries; /* a set, ordered by owner and name */
	unsigned   n_ended; /* of these, the ones for which is_of_ended_group() holds */
	VmqCounter waiting, expired, dropped;
	Session *(*add)(const SessionOwner *owner);
	void (*end)(Session *session);
} all;

/* ---- the queues of this node ---- */

static int
compare(gconstpointer a, gconstpointer b)
{
	const Entry *one = a, *other = b;
	int          order = strcmp(one->owner, other->owner);

	return order != 0 ? order : strcmp(one->name, other->name);
}

void
dead_letters_start(Session *(*add)(const SessionOwner *owner), void (*end)(Session *session))
{
	/* A process can start a broker several times. */
	brlock_free(all.lock);
	g_clear_pointer(&all.entries, g_tree_unref);
	all.lock = brlock_new(vmq_workers());
	all.entries = g_tree_new(compare);
	all.add = add;
	all.end = end;
	all.waiting = vmq_counter_register("vibemq_dead_letters", "Dead letters that wait");
	all.expired = vmq_counter_register("vibemq_dead_letters_expired_total",
	                                   "Dead letters that were deleted after their time");
	all.dropped = vmq_counter_register("vibemq_dead_letters_dropped_total",
	                                   "Dead letters that were lost before their time");
}

static bool
is_of_ended_group(const char *name)
{
	return name[strlen(DEAD_LETTERS_PREFIX)] == ENDED_MARK;
}

/* NULL: it is another kind of session, or has not been adopted. */
static Entry *
find(const Session *session)
{
	const char *owner = dead_letters_get_owner(session);

	if (owner == NULL || session->left != NULL)
		return NULL;
	brlock_read(all.lock, vmq_worker_here());

	Entry *entry = g_tree_lookup(all.entries, &(Entry){.owner = owner, .name = session->id});

	brlock_read_done(all.lock, vmq_worker_here());
	return entry;
}

/* These two need the lock. */
static const Entry *
find_next(const char *owner, const char *after)
{
	GTreeNode *node = g_tree_upper_bound(all.entries, &(Entry){.owner = owner, .name = after});
	const Entry *entry = node != NULL ? g_tree_node_key(node) : NULL;

	return entry != NULL && g_str_equal(entry->owner, owner) ? entry : NULL;
}

static void
add_up(const char *owner, DeadLetterSum *sum)
{
	for (const Entry *at = find_next(owner, ""); at != NULL; at = find_next(owner, at->name)) {
		int64_t expires_ms = at->expires_ms;

		if (expires_ms != 0 && (sum->expires_ms == 0 || expires_ms < sum->expires_ms))
			sum->expires_ms = expires_ms;
		sum->expires_soon |= expires_ms != 0 && vmq_now_ms() >= at->warns_ms;
		sum->has_ended_jobs |= is_of_ended_group(at->name) && at->n > at->n_due;
		sum->n += at->n;
		sum->n_due += at->n_due;
	}
}

Session *
dead_letters_next(const char *owner, const char *after)
{
	const Entry *entry;

	brlock_read(all.lock, vmq_worker_here());
	while ((entry = find_next(owner, after)) != NULL &&
	       session_worker_for(entry->name) != vmq_worker_here())
		after = entry->name;
	brlock_read_done(all.lock, vmq_worker_here());
	return entry != NULL ? entry->session : NULL;
}

DeadLetterSum
dead_letters_sum_next(const char *after)
{
	DeadLetterSum sum = {0};

	brlock_read(all.lock, vmq_worker_here());

	GTreeNode *node = g_tree_upper_bound(all.entries, &(Entry){.owner = after, .name = "\xff"});

	if (node != NULL) {
		sum.owner = g_strdup(((const Entry *) g_tree_node_key(node))->owner);
		add_up(sum.owner, &sum);
	}
	brlock_read_done(all.lock, vmq_worker_here());
	return sum;
}

uint64_t
vmq_dead_letters_count(const char *owner)
{
	DeadLetterSum sum = {0};

	brlock_read(all.lock, vmq_worker_here());
	add_up(owner, &sum);
	brlock_read_done(all.lock, vmq_worker_here());
	return sum.n;
}

bool
dead_letters_admit_ended_group(const char *group)
{
	brlock_read(all.lock, vmq_worker_here());

	bool is_admitted = all.n_ended < MOST_ENDED_QUEUES;

	for (const Entry *at = find_next(group, ""); at != NULL; at = find_next(group, at->name))
		is_admitted |= is_of_ended_group(at->name);
	brlock_read_done(all.lock, vmq_worker_here());
	return is_admitted && DEAD_LETTERS_OWNER_AT + strlen(group) < MQTT_MAX_STRING;
}

/* ---- one queue ---- */

static void
hurry_own_reviews(G_GNUC_UNUSED void *unused)
{
	brlock_read(all.lock, vmq_worker_here());
	for (GTreeNode *at = g_tree_node_first(all.entries); at != NULL;
	     at = g_tree_node_next(at)) {
		Entry *entry = g_tree_node_key(at);

		if (session_worker_for(entry->name) == vmq_worker_here() && entry->spare > 0)
			worker_set_timer(worker_here(), &entry->review, vmq_now_ms());
	}
	brlock_read_done(all.lock, vmq_worker_here());
}

static void
hurry_reviews(void)
{
	static _Thread_local int64_t next_ms;

	if (vmq_now_ms() < next_ms)
		return;
	next_ms = vmq_now_ms() + HURRY_MS;
	for (unsigned i = 0; i < vmq_workers(); i++)
		vmq_invoke(i, hurry_own_reviews, NULL, NULL);
}

static void
set_size(Entry *entry, QueueSize size, uint64_t memory_bytes)
{
	uint64_t change = size.n - atomic_exchange(&entry->n, size.n);
	uint64_t spare =
		SPARE_FACTOR * memory_bytes + (size.bytes - memory_bytes) / SEGMENT_DIVISOR;

	vmq_counter_add(all.waiting, (int64_t) change);
	if (!is_of_ended_group(entry->name))
		return;
	budget_count_ended_jobs((int64_t) change);
	journal_want_spare((int64_t) (spare - entry->spare), hurry_reviews);
	entry->spare = spare;
}

static void
note_first(Entry *entry, const VmqMsg *msg)
{
	int64_t made_ms = vmq_now_ms() - (clock_wall_ms() - dead_letter_read(msg).time_ms);

	entry->warns_ms = msg->expires_ms - (msg->expires_ms - made_ms) / 4;
	entry->expires_ms = msg->expires_ms;
}

static void
recount(Entry *entry)
{
	Queue          *queue = &entry->session->queue;
	const Delivery *first = queue_peek(queue, 0);

	if (first != NULL)
		note_first(entry, first->msg);
	else if (queue_is_empty(queue))
		entry->expires_ms = 0;
	set_size(entry, queue_size(queue), queue_size_in_memory(queue).bytes);
}

/* A segment knows only when its last letter expires, which can be days after the first. */
static void
read_first(Entry *entry)
{
	const Queue *queue = &entry->session->queue;
	Delivery     first;

	if (entry->reader == NULL) {
		if (queue_is_empty(queue) || queue_peek(queue, 0) != NULL ||
		    vmq_now_ms() < entry->next_read_ms)
			return;
		entry->reader = queue_reader_new(queue, 1);
		entry->next_read_ms = vmq_now_ms() + READ_MS;
	}

	ReadResult result = queue_reader_next(entry->reader, &first);

	if (result < READ_WAITS) {
		note_first(entry, first.msg);
		delivery_clear(&first);
	}
	if (result != READ_WAITS)
		g_clear_pointer(&entry->reader, queue_reader_free);
}

/* Segments expire by themselves. */
static void
on_review(Timer *timer)
{
	Entry          *entry = container_of(timer, Entry, review);
	Session        *session = entry->session;
	int64_t         now_ms = vmq_now_ms();
	unsigned        n = 0;
	const Delivery *first;

	if (!queue_is_empty(&session->queue) || session->move != NULL || session->note != NULL ||
	    session->n_pins > 0)
		entry->used_ms = now_ms;
	while ((first = queue_peek(&session->queue, 0)) != NULL &&
	       msg_is_expired(first->msg, now_ms) && n++ < EXPIRE_AT_ONCE)
		queue_drop_at(&session->queue, 0, DROP_EXPIRED);
	read_first(entry);
	recount(entry);
	while (entry->spare > 0 && session->move == NULL && session->note == NULL &&
	       journal_is_crowded(0) && n++ < EXPIRE_AT_ONCE) {
		queue_drop(&session->queue,
		           queue_has_segments(&session->queue) ? QUEUE_OLDEST_SEGMENT
		                                               : QUEUE_OLDEST,
		           DROP_FOR_JOURNAL);
		recount(entry);
	}
	if (now_ms - entry->used_ms >= LINGER_MS)
		all.end(session);
	else
		worker_set_timer(worker_here(), timer,
		                 now_ms + (n > EXPIRE_AT_ONCE ? 1 : REVIEW_MS));
}

void
dead_letters_adopt(Session *session)
{
	if (dead_letters_get_owner(session) == NULL || find(session) != NULL)
		return;

	Entry *entry = g_new(Entry, 1);

	*entry = (Entry){dead_letters_get_owner(session), session->id, .session = session,
	                 .review.func = on_review, .used_ms = vmq_now_ms()};
	brlock_write(all.lock);
	g_tree_insert(all.entries, entry, entry);
	all.n_ended += is_of_ended_group(entry->name);
	brlock_write_done(all.lock);
	session_change_rare(session)->has_ended_jobs = is_of_ended_group(entry->name);
	recount(entry);
	worker_set_timer(worker_here(), &entry->review, vmq_now_ms() + 1);
}

void
dead_letters_forget(const Session *session)
{
	g_autofree Entry *entry = find(session);

	if (entry == NULL)
		return;
	brlock_write(all.lock);
	g_tree_remove(all.entries, entry);
	all.n_ended -= is_of_ended_group(entry->name);
	brlock_write_done(all.lock);
	set_size(entry, (QueueSize){0}, 0);
	worker_stop_timer(worker_here(), &entry->review);
	g_clear_pointer(&entry->reader, queue_reader_free);
}

void
dead_letters_note_loss(const Session *session, const QueueLoss *loss)
{
	const char *owner = dead_letters_get_owner(session);
	Entry      *entry = find(session);

	if (entry != NULL && loss->place < entry->n_due)
		entry->n_due -= MIN(loss->n, entry->n_due - loss->place);
	if (owner == NULL || loss->reason.counter == core.counters.purged)
		return;
	if (loss->reason.counter == core.counters.dropped_expired) {
		vmq_counter_add(all.expired, (int64_t) loss->n);
		vmq_warn_limited(LOG_MS, "session",
		                 "dead letters of client=%s have expired, and are deleted", owner);
	} else {
		vmq_counter_add(all.dropped, (int64_t) loss->n);
		vmq_warn_limited(
			LOG_MS, "session",
			"dead letters of client=%s are dropped (%s); resend or discard the "
			"others with \"vibemqctl dead-letters\"",
			owner, loss->reason.name);
	}
}

void
dead_letters_set_due(Session *session, uint64_t n)
{
	Entry *entry = find(session);

	g_assert(entry != NULL && n <= queue_size(&session->queue).n);
	recount(entry);
	entry->n_due = n;
	if (n == 0)
		queue_stop_fetching(&session->queue);
}

uint64_t
dead_letters_get_due(const Session *session)
{
	const Entry *entry = find(session);

	return entry != NULL ? entry->n_due : 0;
}

static Session *
make_queue(const char *owner, bool has_ended)
{
	g_autoptr(GString) name = g_string_new(NULL);

	do {
		g_string_printf(name, DEAD_LETTERS_PREFIX "%08x%08x/%s", g_random_int(),
		                g_random_int(), owner);
		if (has_ended)
			name->str[strlen(DEAD_LETTERS_PREFIX)] = ENDED_MARK;
	} while (session_worker_for(name->str) != vmq_worker_here());

	Session *session =
		all.add(&(SessionOwner){name->str, g_intern_static_string(INSIDE_MOUNT), NULL});

	session->expiry_s = UINT32_MAX;
	session->left_ms = (uint64_t) steady_now_ms();
	session->is_durable = journal_is_open();
	session_write_state(session);
	dead_letters_adopt(session);
	return session;
}

/* ---- one letter ---- */

/* A reason may quote any bytes, but the journal takes only valid properties. */
static void
append_reason(Buf *properties, const char *name, const char *reason)
{
	g_autofree char *text = g_utf8_make_valid(reason, (gssize) strnlen(reason, REASON_BYTES));

	mqtt_property_append_user(properties, vmq_bytes(name), vmq_bytes(text));
}

static VmqMsg *
make_message(const VmqDeadLetter *letter, uint32_t outlasts_s)
{
	char     label[LABEL_DIGITS + EXPIRY_DIGITS + 1];
	Buf      properties = {0}, scratch = {0};
	VmqDraft draft = {letter->topic, letter->payload, .qos = MAX(letter->qos, 1),
	                  .expiry_s = letter->expiry_s != 0 ? letter->expiry_s : VMQ_NO_EXPIRY};

	g_snprintf(label, sizeof(label), "%012" G_GINT64_MODIFIER "x%08x%04x",
	           (guint64) clock_wall_ms(), g_random_int(), letter->sender);
	if (outlasts_s != VMQ_NO_EXPIRY)
		g_snprintf(label + LABEL_DIGITS, EXPIRY_DIGITS + 1, "%08x", outlasts_s);
	append_reason(&properties, label,
	              letter->censored != NULL ? letter->censored : letter->reason);
	append_reason(&properties, "", letter->censored != NULL ? letter->reason : "");
	buf_append_bytes(&properties, mqtt_properties_forwardable(letter->properties, &scratch));
	draft.properties = buf_bytes(&properties);

	VmqMsg *msg = vmq_msg_new(&draft);

	buf_free(&properties);
	buf_free(&scratch);
	return msg;
}

/* Returns the queue that takes this letter, or NULL if it cannot be stored now. */
static Session *
open_queue(const char *owner, const VmqMsg *msg, bool has_ended)
{
	Session *session = dead_letters_next(owner, "");

	if (!dispatch_is_open(core.router) || msg_bytes(msg) > MQTT_MAX_REMAINING ||
	    DEAD_LETTERS_OWNER_AT + strlen(owner) >= MQTT_MAX_STRING ||
	    (journal_is_open() && !journal_has_room(msg_bytes(msg), false)))
		return NULL;
	while (session != NULL && (session->move != NULL || session->note != NULL ||
	                           is_of_ended_group(session->id) != has_ended))
		session = dead_letters_next(owner, session->id);

	VmqConsumer consumer = consumer_of_service(owner);

	vmq_losses_note(VMQ_LOSS_DEAD_LETTER, &consumer, 1, "\"vibemqctl dead-letters\" tells why");
	return session != NULL ? session : make_queue(owner, has_ended);
}

bool
vmq_dead_letters_keep(const VmqDeadLetter *letter)
{
	g_autoptr(VmqMsg) msg = make_message(letter, VMQ_NO_EXPIRY);
	Session *session = open_queue(letter->owner, msg, false);

	if (session == NULL)
		return false;

	Delivery delivery = delivery_new(msg, &(VmqGrant){0}, msg->qos, false);

	if (room_make(session, &delivery))
		queue_add(&session->queue, delivery, QUEUE_BACK);
	recount(find(session));
	return true;
}

/*
 * Drops an earlier letter for a new one of this size, or several if they are much smaller. It does that only while
 * the queue exceeds its quota without the letters in `kept`.
 */
static void
displace_earlier(Session *session, QueueSize kept, uint64_t bytes)
{
	QueueSize  most = room_get_capacity(session);
	DropReason limit = {"the quota for dead letters", core.counters.dropped_queue_full};

	for (uint64_t freed = 0; 2 * freed < bytes;) {
		QueueSize used = queue_size(&session->queue);

		if ((most.n == 0 || used.n <= most.n + kept.n) &&
		    (most.bytes == 0 || used.bytes <= most.bytes + kept.bytes))
			return;
		freed += queue_drop(&session->queue, QUEUE_OLDEST, limit).bytes;
	}
}

bool
dead_letters_keep_job(const char *group, const VmqMsg *job, QueueSize *kept)
{
	uint32_t      left_s = MAX(msg_expiry_s(job, vmq_now_ms()), 1);
	VmqDeadLetter letter = {.owner = group,
	                        .topic = msg_topic(job),
	                        .properties = msg_properties(job),
	                        .payload = msg_payload(job),
	                        .qos = job->qos,
	                        .sender = job->sender,
	                        .reason = "its group has ended",
	                        .expiry_s = MIN(left_s, VMQ_DEAD_LETTER_EXPIRY_S)};
	g_autoptr(VmqMsg) msg = make_message(
		&letter, left_s != VMQ_NO_EXPIRY ? left_s - letter.expiry_s : VMQ_NO_EXPIRY);
	Session *session = journal_is_crowded((SPARE_FACTOR + 1) * msg_bytes(msg))
	                           ? NULL
	                           : open_queue(group, msg, true);

	if (session == NULL)
		return false;

	Delivery delivery = delivery_new(msg, &(VmqGrant){0}, msg->qos, false);

	displace_earlier(session, *kept, delivery_bytes(&delivery));
	kept->n++;
	kept->bytes += delivery_bytes(&delivery);
	queue_add(&session->queue, delivery, QUEUE_BACK);
	recount(find(session));
	return true;
}

static int64_t
read_hex(VmqBytes label, size_t first, size_t end)
{
	int64_t number = 0;

	for (size_t i = first; i < end; i++)
		number = number << 4 | (g_ascii_xdigit_value((char) label.data[i]) & 15);
	return number;
}

/* Only a backup that somebody has altered can bring a message without a label. */
DeadLetter
dead_letter_read(const VmqMsg *msg)
{
	VmqBytes     rest = msg_properties(msg), none = vmq_bytes("");
	DeadLetter   letter = {none, msg_topic(msg),     none,
	                       none, .properties = rest, .outlasts_s = VMQ_NO_EXPIRY};
	MqttProperty first, second;

	if (!mqtt_property_next(&rest, &first) || first.name.size < LABEL_DIGITS ||
	    !mqtt_property_next(&rest, &second))
		return letter;
	letter.id = (VmqBytes){first.name.data, ID_DIGITS};
	letter.time_ms = read_hex(first.name, 0, TIME_DIGITS);
	letter.sender = (uint16_t) read_hex(first.name, ID_DIGITS, LABEL_DIGITS);
	if (first.name.size >= LABEL_DIGITS + EXPIRY_DIGITS)
		letter.outlasts_s =
			(uint32_t) read_hex(first.name, LABEL_DIGITS, LABEL_DIGITS + EXPIRY_DIGITS);
	letter.censored = first.value;
	letter.reason = second.value.size > 0 ? second.value : first.value;
	letter.properties = rest;
	if (tap_owns(letter.topic) && mqtt_property_next(&rest, &first) &&
	    first.name.size >= VMQ_TAP_ID_SIZE) {
		letter.id = (VmqBytes){first.name.data, VMQ_TAP_ID_SIZE};
		letter.topic = first.value;
	}
	return letter;
}
