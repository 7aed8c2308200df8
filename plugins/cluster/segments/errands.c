/* SPDX-License-Identifier: Apache-2.0 */
/* errands.c - asks one member after the other, until a segment is read, or has enough copies */
#include "segments/errands.h"

#include "segments/request.h"

/* Under way at a time. The receiver of a file bounds its memory, and what is on a link. */
#define ACTIVE_READS  64
#define ACTIVE_WRITES 256 /* of each other kind */

/* News of the copies may come later than the end of a put. The segment must not seem to lack them. */
#define SETTLE_MS 500

#define MAX_COPIES 4 /* that one errand makes */

/* A copy is late after this time, and after so many times as long as the first one has taken. */
#define LATE_MS     1000
#define LATE_FACTOR 8

/* A late member is avoided until it has answered, and for so much longer. */
#define AVOID_MS 10000

typedef struct {
	ErrandKind     kind;
	VmqSegmentName name;
	uint64_t       offset;
	GBytes        *bytes; /* that are put, or were read */
	VmqSegmentDone done;
	void          *data;
	uint64_t       size; /* of the file; 0 for a read */

	GArray          *asked;       /* disks; NULL until the errand is under way */
	uint64_t         n_upheavals; /* of the census, when the first one was asked */
	Request         *requests; /* a put has a second one for each copy, behind all first ones */
	unsigned         n_requests, n_wanted, n_done;
	int64_t late_ms; /* the age at which a request of a put is late; 0: not known yet */
	int64_t          settled_ms;
	VmqSegmentResult failure; /* the one that leaves most hope */
	char            *why;
} Errand;

/* ---- whom to ask ---- */

static bool
was_asked(const Errand *errand, const Fellow *fellow)
{
	for (guint i = 0; i < errand->asked->len; i++)
		if (g_array_index(errand->asked, uint64_t, i) == fellow->disk)
			return true;
	return false;
}

static bool
is_avoided(const Census *census, const Fellow *fellow)
{
	return fellow->is_slow || census->now_ms < fellow->late_until_ms;
}

/* NULL: it has left the map. */
static Fellow *
find_asked(const Census *census, const Request *request)
{
	return request->disk == census->self->disk
	               ? census->self
	               : g_hash_table_lookup(census->by_disk, &request->disk);
}

/* Whether it is making, or has made, another copy than the one that this request is for. */
static bool
makes_other_copy(const Errand *errand, const Request *request, const Fellow *fellow)
{
	for (unsigned i = 0; i < errand->n_requests; i++) {
		const Request *other = &errand->requests[i];

		if (other != request && other->state != REQUEST_NONE && other->disk == fellow->disk)
			return true;
	}
	return false;
}

static bool
is_new_zone(const Census *census, const Errand *errand, const Request *request, const char *zone)
{
	for (guint i = 0; i < census->fellows->len; i++) {
		const Fellow *other = census->fellows->pdata[i];

		if (fellow_is_up(other) && fellow_has_disk(other) && !other->is_stopping &&
		    strcmp(other->member->zone, zone) == 0 &&
		    (makes_other_copy(errand, request, other) ||
		     fellow_has_copy(other, &errand->name)))
			return false;
	}
	return true;
}

/* Higher is better; 0: not this one. Each criterion counts only if those before it are equal. */
static uint64_t
get_score(const Census *census, const Errand *errand, const Request *request, const Fellow *fellow)
{
	bool     has_copy = fellow_has_copy(fellow, &errand->name);
	bool     is_self = fellow == census->self;
	bool     is_quick = !is_avoided(census, fellow);
	uint64_t score = 1;

	if (!fellow_is_up(fellow) || !fellow_has_disk(fellow) || was_asked(errand, fellow))
		return 0;
	if (errand->kind == ERRAND_READ) {
		score = score << 1 | has_copy;
		score = score << 1 | is_quick;
		score = score << 1 | is_self;
	} else if ((is_self ? errand->kind != ERRAND_PUT : fellow->is_stopping) ||
	           (errand->kind == ERRAND_COPY && has_copy)) {
		return 0;
	} else {
		score = score << 1 | !fellow->is_stopping;
		score = score << 1 | has_copy;
		score = score << 1 | (is_self && is_quick);
		score = score << 1 |
		        ((names_get(&fellow->names, &errand->name) & CENSUS_DAMAGED) != 0);
		score = score << 1 | is_new_zone(census, errand, request, fellow->member->zone);
		score = score << 1 | is_quick;
	}
	return score << 32 | fellow_rank(fellow, &errand->name);
}

/* NULL: all have been asked. */
static const Fellow *
find_best(const Census *census, const Errand *errand, const Request *request)
{
	const Fellow *best = NULL;
	uint64_t      best_score = 0;

	for (guint i = 0; i < census->fellows->len; i++) {
		uint64_t score = get_score(census, errand, request, census->fellows->pdata[i]);

		if (score > best_score) {
			best = census->fellows->pdata[i];
			best_score = score;
		}
	}
	return best;
}

static void
ask(Census *census, Errand *errand, Request *request, const Fellow *fellow)
{
	g_array_append_val(errand->asked, fellow->disk);

	Memo memo = {errand->kind == ERRAND_READ ? MEMO_PULL : MEMO_KEEP, .offset = errand->offset,
	             .size = errand->size, .name = errand->name};

	/* The first request of a node that stops may be for the only copy that stays. */
	if (errand->kind >= ERRAND_COPY &&
	    (!census->self->is_stopping || request != errand->requests))
		memo.offset = MEMO_IF_SPARE_ROOM;
	request_begin(request, census, fellow, memo);
}

static void
ask_next(Census *census, Errand *errand, Request *request)
{
	const Fellow *best = find_best(census, errand, request);

	if (errand->asked->len == 0)
		errand->n_upheavals = census->n_upheavals;
	if (best != NULL)
		ask(census, errand, request, best);
}

/* For an open request of a put. Speed is never a reason to have the copies in fewer zones. */
static void
ask_another_if_late(Census *census, Errand *errand, const Request *first, Request *second)
{
	Fellow *asked = find_asked(census, first);

	if (asked == NULL || asked->member == NULL)
		return;
	if (errand->late_ms != 0 && census->now_ms - first->began_ms >= errand->late_ms)
		asked->late_until_ms = census->now_ms + AVOID_MS;
	if (second->state != REQUEST_NONE || !is_avoided(census, asked))
		return;

	const Fellow *best = find_best(census, errand, first);

	if (best == NULL || is_avoided(census, best) || best->is_stopping ||
	    is_new_zone(census, errand, first, best->member->zone) <
	            is_new_zone(census, errand, first, asked->member->zone))
		return;
	census->ops->on_late(census->data, asked->member->name);
	ask(census, errand, second, best);
}

/* ---- the result ---- */

/* Takes over `why`. */
static void
note_failure(Errand *errand, VmqSegmentResult failure, char *why)
{
	static const int hope[] = {[VMQ_SEGMENT_MISSING] = 1,
	                           [VMQ_SEGMENT_DAMAGED] = 2,
	                           [VMQ_SEGMENT_LATER] = 3,
	                           [VMQ_SEGMENT_FULL] = 4,
	                           [VMQ_SEGMENT_AWAY] = 5};

	if (hope[failure] <= hope[errand->failure]) {
		g_free(why);
		return;
	}
	g_free(errand->why);
	errand->failure = failure;
	errand->why = why;
}

/* The disks that the map lists for the journal of this node, without those that are about to go. */
static unsigned
count_required(const Errands *all)
{
	const Census *census = all->census;
	unsigned      most = 1;

	for (unsigned i = 0; i < census->map->n_journals; i++) {
		const MapJournal *journal = &census->map->journals[i];
		unsigned          n = 1;

		if (journal->writer_disk != census->self->disk)
			continue;
		for (unsigned k = 0; k < journal->in_sync.n; k++) {
			const Fellow *other =
				g_hash_table_lookup(census->by_disk, &journal->in_sync.disks[k]);

			n += other != NULL && fellow_has_disk(other) && !other->is_stopping;
		}
		most = MAX(most, n);
	}
	return MIN(most, all->n_copies);
}

/* Everybody who answers has been asked. */
static VmqSegmentResult
judge(const Errands *all, Errand *errand)
{
	const Census *census = all->census;
	unsigned      n_required = errand->kind == ERRAND_PUT          ? count_required(all)
	                           : errand->failure != VMQ_SEGMENT_OK ? errand->n_requests
	                                                               : 1;

	if (errand->n_done >= n_required)
		return VMQ_SEGMENT_OK;

	/* Queues lose messages for VMQ_SEGMENT_FULL, and the node that comes may have room. */
	if (errand->kind == ERRAND_PUT && errand->n_done + 1 == n_required &&
	    (census->awaited != NULL || census_has_newcomer(census)))
		note_failure(errand, VMQ_SEGMENT_AWAY,
		             g_strdup("a node with a disk is restarting: wait"));
	if (errand->kind != ERRAND_READ) {
		if (errand->failure == VMQ_SEGMENT_OK)
			note_failure(errand, VMQ_SEGMENT_AWAY,
			             g_strdup("too few nodes with a disk answer: see `vibemqctl cluster`"));
		return errand->failure;
	}

	const char *absent = census_find_absent(census, &errand->name);

	if (absent != NULL)
		note_failure(errand, VMQ_SEGMENT_AWAY,
		             g_strdup_printf("no node that answers has a good copy: start or reconnect "
		                             "%s; if it is gone for good, `vibemqctl cluster remove %s "
		                             "--force` gives these messages up",
		                             absent, absent));

	/* A copy may have gone to a node that had been asked already. */
	if (errand->n_upheavals != census->n_upheavals || census->self->member == NULL)
		note_failure(errand, VMQ_SEGMENT_AWAY, g_strdup("the members are changing: wait"));
	note_failure(errand, VMQ_SEGMENT_MISSING, g_strdup("no member of the cluster has a disk"));
	return errand->failure;
}

static void
finish_copy(Errands *all, const Errand *errand, VmqSegmentResult result, const char *why)
{
	Census *census = all->census;
	bool    was_stored = false;

	for (unsigned i = 0; i < errand->n_requests; i++)
		was_stored |= errand->requests[i].size > 0;
	if (was_stored || result != VMQ_SEGMENT_OK)
		census->ops->on_repaired(census->data, result, why);
	names_put(&all->copying, &errand->name, 0);
	all->copying_bytes -= errand->size;
	if (errand->kind == ERRAND_HAND_OVER && result == VMQ_SEGMENT_OK) {
		names_put(&all->handed_over, &errand->name, NAMES_ANY);
		names_put(&census->changed, &errand->name, NAMES_ANY);
	}
}

static void
forget(Errands *all, Errand *errand)
{
	if (errand->kind == ERRAND_PUT)
		census_change(all->census, &errand->name, 0, CENSUS_PUTS);
	g_free(errand);
}

static unsigned
count_wanted(const Errands *all)
{
	return MIN(all->n_copies, MAX_COPIES);
}

static void
free_requests(const Errands *all, Request *requests, unsigned n)
{
	for (unsigned i = 0; i < n; i++)
		request_clear(&requests[i], all->census);
	g_free(requests);
}

/* The first requests of a put may still be open. */
static void
end_requests(Errands *all, Errand *errand)
{
	if (errand->kind != ERRAND_PUT || errand->requests == NULL) {
		free_requests(all, errand->requests, errand->n_requests);
		return;
	}
	for (unsigned i = errand->n_wanted; i < errand->n_requests; i++)
		request_clear(&errand->requests[i], all->census);
	g_queue_push_tail(&all->overtaken, errand->requests);
}

static void
finish(Errands *all, Errand *errand, VmqSegmentResult result)
{
	const char *why = result != VMQ_SEGMENT_OK ? errand->why : NULL;

	g_queue_remove(&all->queues[errand->kind], errand);
	if (errand->kind == ERRAND_PUT)
		g_hash_table_remove(all->transfers->offers, &errand->name);
	else if (errand->kind != ERRAND_READ)
		finish_copy(all, errand, result, why);
	errand->done(result, errand->kind == ERRAND_READ ? errand->bytes : NULL, why, errand->data);
	end_requests(all, errand);
	g_clear_pointer(&errand->bytes, g_bytes_unref);
	g_clear_pointer(&errand->asked, g_array_unref);
	g_clear_pointer(&errand->why, g_free);
	errand->settled_ms = all->census->now_ms + SETTLE_MS;
	if (errand->kind == ERRAND_PUT && errand->n_done >= MAX(all->n_copies, 2))
		g_queue_push_tail(&all->settling, errand);
	else
		forget(all, errand);
}

static void
begin(const Errands *all, Errand *errand)
{
	bool wants_all = errand->kind == ERRAND_PUT || errand->kind == ERRAND_HAND_OVER;

	errand->asked = g_array_new(false, false, sizeof(uint64_t));
	errand->n_wanted = wants_all ? count_wanted(all) : 1;
	errand->n_requests = errand->n_wanted * (errand->kind == ERRAND_PUT ? 2 : 1);
	errand->requests = g_new0(Request, errand->n_requests);
}

/* A request that has ended is a success afterwards. */
static void
run_request(Census *census, Errand *errand, Request *request)
{
	request_run(request, census);
	if (request->state != REQUEST_ENDED)
		return;
	if (request->result != VMQ_SEGMENT_OK) {
		note_failure(errand, request->result, g_steal_pointer(&request->why));
		request_clear(request, census);
	} else if (errand->late_ms == 0) {
		errand->late_ms = MAX(LATE_MS, LATE_FACTOR * (census->now_ms - request->began_ms));
	}
}

/* Returns whether this copy, or the read, is done. It is asked for again until that is so. */
static bool
run_wanted(Census *census, Errand *errand, unsigned i)
{
	Request  none = {REQUEST_NONE}, *first = &errand->requests[i];
	Request *second = errand->kind == ERRAND_PUT ? first + errand->n_wanted : &none;

	run_request(census, errand, first);
	run_request(census, errand, second);
	if (first->state == REQUEST_ENDED || second->state == REQUEST_ENDED)
		return true;
	if (first->state == REQUEST_NONE && second->state == REQUEST_NONE)
		ask_next(census, errand, first);
	else if (first->state == REQUEST_OPEN && errand->kind == ERRAND_PUT)
		ask_another_if_late(census, errand, first, second);
	return false;
}

/* Returns whether it goes on. */
static bool
run_errand(Errands *all, Errand *errand)
{
	bool is_open = false, has_all = true;

	if (errand->asked == NULL)
		begin(all, errand);
	for (unsigned i = 0; i < errand->n_wanted; i++)
		has_all &= run_wanted(all->census, errand, i);
	errand->n_done = 0;
	for (unsigned i = 0; i < errand->n_requests; i++) {
		is_open |= errand->requests[i].state == REQUEST_OPEN;
		errand->n_done += errand->requests[i].state == REQUEST_ENDED;
	}
	if (is_open && !has_all)
		return true;
	if (errand->kind == ERRAND_READ && errand->n_done > 0)
		errand->bytes = request_steal_bytes(&errand->requests[0]);
	finish(all, errand, judge(all, errand));
	return false;
}

/* Without this, a disk that never catches up would get some more files after each AVOID_MS. */
static void
run_overtaken(Errands *all)
{
	Census *census = all->census;

	for (guint n = all->overtaken.length; n > 0; n--) {
		Request *requests = g_queue_pop_head(&all->overtaken);
		bool     is_open = false;

		for (Request *one = requests; one < requests + count_wanted(all); one++) {
			request_run(one, census);
			if (one->state != REQUEST_OPEN)
				continue;

			Fellow *asked = find_asked(census, one);

			is_open = true;
			if (asked != NULL)
				asked->late_until_ms = census->now_ms + AVOID_MS;
		}
		if (is_open)
			g_queue_push_tail(&all->overtaken, requests);
		else
			free_requests(all, requests, count_wanted(all));
	}
}

/* ---- events ---- */

void
errands_run(Errands *all)
{
	for (ErrandKind kind = ERRAND_READ; kind < N_ERRAND_KINDS; kind++) {
		const GList *link = all->queues[kind].head;
		guint        n_free = kind == ERRAND_READ ? ACTIVE_READS : ACTIVE_WRITES;

		/* Those that a callback adds wait for the next run. */
		for (guint n = all->queues[kind].length; n > 0 && n_free > 0; n--) {
			Errand *errand = link->data;

			link = link->next;
			n_free -= run_errand(all, errand);
		}
	}
	run_overtaken(all);
	for (const Errand *put;
	     (put = g_queue_peek_head(&all->settling)) != NULL &&
	     (all->census->now_ms >= put->settled_ms || all->census->has_all_changed);)
		forget(all, g_queue_pop_head(&all->settling));
}

static void
add(Errands *all, Errand *errand)
{
	g_queue_push_tail(&all->queues[errand->kind], g_memdup2(errand, sizeof(*errand)));
	all->census->ops->wake(all->census->data);
}

void
errands_read(Errands *all, const VmqSegmentName *name, uint64_t offset, VmqSegmentDone done,
             void *data)
{
	add(all, &(Errand){ERRAND_READ, *name, offset, NULL, done, data});
}

void
errands_put(Errands *all, const VmqSegmentName *name, GBytes *file, VmqSegmentDone done, void *data)
{
	g_hash_table_insert(all->transfers->offers, g_memdup2(name, sizeof(*name)), file);
	census_change(all->census, name, CENSUS_PUTS, 0);
	add(all,
	    &(Errand){ERRAND_PUT, *name, 0, g_bytes_ref(file), done, data, g_bytes_get_size(file)});
}

uint64_t
errands_copy(Errands *all, ErrandKind kind, const VmqSegmentName *name, VmqSegmentDone done,
             void *data)
{
	uint64_t size = all->census->ops->get_size(all->census->data, name);

	g_assert(kind >= ERRAND_COPY && names_get(&all->copying, name) == 0);
	names_put(&all->copying, name, NAMES_ANY);
	all->copying_bytes += size;
	add(all, &(Errand){kind, *name, 0, NULL, done, data, size});
	return size;
}

void
errands_clear(Errands *all)
{
	for (GQueue *queue = all->queues; queue < all->queues + N_ERRAND_KINDS; queue++) {
		for (Errand *errand; (errand = g_queue_peek_head(queue)) != NULL;) {
			note_failure(errand, VMQ_SEGMENT_AWAY, g_strdup("this node stops"));
			finish(all, errand, VMQ_SEGMENT_AWAY);
		}
	}
	while (all->overtaken.length > 0)
		free_requests(all, g_queue_pop_head(&all->overtaken), count_wanted(all));
	g_queue_clear_full(&all->settling, g_free);
	names_clear(&all->handed_over);
}
