/* SPDX-License-Identifier: Apache-2.0 */
/* jobs.c - asks one member after the other, until a segment is read, or has enough copies */
#include "segments/jobs.h"

#include "segments/request.h"

/* Under way at a time. The receiver of a file bounds its memory, and what is on a link. */
#define ACTIVE_READS  64
#define ACTIVE_WRITES 256 /* of each other kind */

/* News of the copies may come later than the end of a put. The segment must not seem to lack them. */
#define SETTLE_MS 500

#define MAX_COPIES 4 /* that one job makes */

/* A copy is late after this time, and after so many times as long as the first one has taken. */
#define LATE_MS     1000
#define LATE_FACTOR 8

/* A late member is avoided until it has answered, and for so much longer. */
#define AVOID_MS 10000

typedef struct {
	SegmentJobKind kind;
	VmqSegmentName name;
	uint64_t       offset;
	GBytes        *bytes; /* that are put, or were read */
	VmqSegmentDone done;
	void          *data;
	uint64_t       size; /* of the file; 0 for a read */

	GArray  *asked;                /* disks; NULL until the job is under way */
	uint64_t n_membership_changes; /* when the first one was asked */
	Request *requests; /* a put has a second one for each copy, behind all first ones */
	unsigned n_requests, n_wanted, n_done;
	int64_t  late_ms; /* the age at which a request of a put is late; 0: not known yet */
	int64_t  settled_ms;
	VmqSegmentResult failure; /* the one that leaves most hope */
	char            *why;
} SegmentJob;

/* ---- whom to ask ---- */

static bool
was_asked(const SegmentJob *job, const SegmentPeer *peer)
{
	for (guint i = 0; i < job->asked->len; i++)
		if (g_array_index(job->asked, uint64_t, i) == peer->disk)
			return true;
	return false;
}

static bool
is_avoided(const Locations *locations, const SegmentPeer *peer)
{
	return peer->is_slow || locations->now_ms < peer->late_until_ms;
}

/* NULL: it has left the map. */
static SegmentPeer *
find_asked(const Locations *locations, const Request *request)
{
	return request->disk == locations->self->disk
	               ? locations->self
	               : g_hash_table_lookup(locations->by_disk, &request->disk);
}

/* Whether it is making, or has made, another copy than the one that this request is for. */
static bool
makes_other_copy(const SegmentJob *job, const Request *request, const SegmentPeer *peer)
{
	for (unsigned i = 0; i < job->n_requests; i++) {
		const Request *other = &job->requests[i];

		if (other != request && other->state != REQUEST_NONE && other->disk == peer->disk)
			return true;
	}
	return false;
}

static bool
is_new_zone(const Locations *locations, const SegmentJob *job, const Request *request,
            const char *zone)
{
	for (guint i = 0; i < locations->peers->len; i++) {
		const SegmentPeer *other = locations->peers->pdata[i];

		if (segment_peer_is_up(other) && segment_peer_has_disk(other) &&
		    !other->is_stopping && strcmp(other->member->zone, zone) == 0 &&
		    (makes_other_copy(job, request, other) ||
		     segment_peer_has_copy(other, &job->name)))
			return false;
	}
	return true;
}

/* Higher is better; 0: not this one. Each criterion counts only if those before it are equal. */
static uint64_t
get_score(const Locations *locations, const SegmentJob *job, const Request *request,
          const SegmentPeer *peer)
{
	bool     has_copy = segment_peer_has_copy(peer, &job->name);
	bool     is_self = peer == locations->self;
	bool     is_quick = !is_avoided(locations, peer);
	uint64_t score = 1;

	if (!segment_peer_is_up(peer) || !segment_peer_has_disk(peer) || was_asked(job, peer))
		return 0;
	if (job->kind == JOB_READ) {
		score = score << 1 | has_copy;
		score = score << 1 | is_quick;
		score = score << 1 | is_self;
	} else if ((is_self ? job->kind != JOB_PUT : peer->is_stopping) ||
	           (job->kind == JOB_COPY && has_copy)) {
		return 0;
	} else {
		score = score << 1 | !peer->is_stopping;
		score = score << 1 | has_copy;
		score = score << 1 | (is_self && is_quick);
		score = score << 1 |
		        ((names_get(&peer->names, &job->name) & LOCATION_DAMAGED) != 0);
		score = score << 1 | is_new_zone(locations, job, request, peer->member->zone);
		score = score << 1 | is_quick;
	}
	return score << 32 | segment_peer_rank(peer, &job->name);
}

/* NULL: all have been asked. */
static const SegmentPeer *
find_best(const Locations *locations, const SegmentJob *job, const Request *request)
{
	const SegmentPeer *best = NULL;
	uint64_t           best_score = 0;

	for (guint i = 0; i < locations->peers->len; i++) {
		uint64_t score = get_score(locations, job, request, locations->peers->pdata[i]);

		if (score > best_score) {
			best = locations->peers->pdata[i];
			best_score = score;
		}
	}
	return best;
}

static void
ask(Locations *locations, SegmentJob *job, Request *request, const SegmentPeer *peer)
{
	g_array_append_val(job->asked, peer->disk);

	SegmentMessage msg = {job->kind == JOB_READ ? SEGMENT_PULL : SEGMENT_KEEP,
	                      .offset = job->offset, .size = job->size, .name = job->name};

	/* The first request of a node that stops may be for the only copy that stays. */
	if (job->kind >= JOB_COPY && (!locations->self->is_stopping || request != job->requests))
		msg.offset = SEGMENT_IF_SPARE_ROOM;
	request_begin(request, locations, peer, msg);
}

static void
ask_next(Locations *locations, SegmentJob *job, Request *request)
{
	const SegmentPeer *best = find_best(locations, job, request);

	if (job->asked->len == 0)
		job->n_membership_changes = locations->n_membership_changes;
	if (best != NULL)
		ask(locations, job, request, best);
}

/* For an open request of a put. Speed is never a reason to have the copies in fewer zones. */
static void
ask_another_if_late(Locations *locations, SegmentJob *job, const Request *first, Request *second)
{
	SegmentPeer *asked = find_asked(locations, first);

	if (asked == NULL || asked->member == NULL)
		return;
	if (job->late_ms != 0 && locations->now_ms - first->began_ms >= job->late_ms)
		asked->late_until_ms = locations->now_ms + AVOID_MS;
	if (second->state != REQUEST_NONE || !is_avoided(locations, asked))
		return;

	const SegmentPeer *best = find_best(locations, job, first);

	if (best == NULL || is_avoided(locations, best) || best->is_stopping ||
	    is_new_zone(locations, job, first, best->member->zone) <
	            is_new_zone(locations, job, first, asked->member->zone))
		return;
	locations->ops->on_late(locations->data, asked->member->name);
	ask(locations, job, second, best);
}

/* ---- the result ---- */

/* Takes over `why`. */
static void
note_failure(SegmentJob *job, VmqSegmentResult failure, char *why)
{
	static const int hope[] = {[VMQ_SEGMENT_MISSING] = 1,
	                           [VMQ_SEGMENT_DAMAGED] = 2,
	                           [VMQ_SEGMENT_LATER] = 3,
	                           [VMQ_SEGMENT_FULL] = 4,
	                           [VMQ_SEGMENT_AWAY] = 5};

	if (hope[failure] <= hope[job->failure]) {
		g_free(why);
		return;
	}
	g_free(job->why);
	job->failure = failure;
	job->why = why;
}

/* The disks that the map lists for the journal of this node, without those that are about to go. */
static unsigned
count_required(const SegmentJobs *all)
{
	const Locations *locations = all->locations;
	unsigned         most = 1;

	for (unsigned i = 0; i < locations->map->n_journals; i++) {
		const MapJournal *journal = &locations->map->journals[i];
		unsigned          n = 1;

		if (journal->writer_disk != locations->self->disk)
			continue;
		for (unsigned k = 0; k < journal->in_sync.n; k++) {
			const SegmentPeer *other =
				g_hash_table_lookup(locations->by_disk, &journal->in_sync.disks[k]);

			n += other != NULL && segment_peer_has_disk(other) && !other->is_stopping;
		}
		most = MAX(most, n);
	}
	return MIN(most, all->n_copies);
}

/* Everybody who answers has been asked. */
static VmqSegmentResult
judge(const SegmentJobs *all, SegmentJob *job)
{
	const Locations *locations = all->locations;
	unsigned         n_required = job->kind == JOB_PUT             ? count_required(all)
	                              : job->failure != VMQ_SEGMENT_OK ? job->n_requests
	                                                               : 1;

	if (job->n_done >= n_required)
		return VMQ_SEGMENT_OK;

	/* Queues lose messages for VMQ_SEGMENT_FULL, and the node that comes may have room. */
	if (job->kind == JOB_PUT && job->n_done + 1 == n_required &&
	    (locations->awaited != NULL || locations_has_newcomer(locations)))
		note_failure(job, VMQ_SEGMENT_AWAY,
		             g_strdup("a node with a disk is restarting: wait"));
	if (job->kind != JOB_READ) {
		if (job->failure == VMQ_SEGMENT_OK)
			note_failure(job, VMQ_SEGMENT_AWAY,
			             g_strdup("too few nodes with a disk answer: see `vibemqctl "
			                      "cluster`"));
		return job->failure;
	}

	const char *absent = locations_find_absent(locations, &job->name);

	if (absent != NULL)
		note_failure(
			job, VMQ_SEGMENT_AWAY,
			g_strdup_printf("no node that answers has a good copy: start or reconnect "
		                        "%s; if it is gone for good, `vibemqctl cluster remove %s "
		                        "--force` gives these messages up",
		                        absent, absent));

	/* A copy may have gone to a node that had been asked already. */
	if (job->n_membership_changes != locations->n_membership_changes ||
	    locations->self->member == NULL)
		note_failure(job, VMQ_SEGMENT_AWAY, g_strdup("the members are changing: wait"));
	note_failure(job, VMQ_SEGMENT_MISSING, g_strdup("no member of the cluster has a disk"));
	return job->failure;
}

static void
finish_copy(SegmentJobs *all, const SegmentJob *job, VmqSegmentResult result, const char *why)
{
	Locations *locations = all->locations;
	bool       was_stored = false;

	for (unsigned i = 0; i < job->n_requests; i++)
		was_stored |= job->requests[i].size > 0;
	if (was_stored || result != VMQ_SEGMENT_OK)
		locations->ops->on_repaired(locations->data, result, why);
	names_put(&all->copying, &job->name, 0);
	all->copying_bytes -= job->size;
	if (job->kind == JOB_HAND_OVER && result == VMQ_SEGMENT_OK) {
		names_put(&all->handed_over, &job->name, NAMES_ANY);
		names_put(&locations->changed, &job->name, NAMES_ANY);
	}
}

static void
forget(SegmentJobs *all, SegmentJob *job)
{
	if (job->kind == JOB_PUT)
		locations_change(all->locations, &job->name, 0, LOCATION_PUTS);
	g_free(job);
}

static unsigned
count_wanted(const SegmentJobs *all)
{
	return MIN(all->n_copies, MAX_COPIES);
}

static void
free_requests(const SegmentJobs *all, Request *requests, unsigned n)
{
	for (unsigned i = 0; i < n; i++)
		request_clear(&requests[i], all->locations);
	g_free(requests);
}

/* The first requests of a put may still be open. */
static void
end_requests(SegmentJobs *all, SegmentJob *job)
{
	if (job->kind != JOB_PUT || job->requests == NULL) {
		free_requests(all, job->requests, job->n_requests);
		return;
	}
	for (unsigned i = job->n_wanted; i < job->n_requests; i++)
		request_clear(&job->requests[i], all->locations);
	g_queue_push_tail(&all->overtaken, job->requests);
}

static void
finish(SegmentJobs *all, SegmentJob *job, VmqSegmentResult result)
{
	const char *why = result != VMQ_SEGMENT_OK ? job->why : NULL;

	g_queue_remove(&all->queues[job->kind], job);
	if (job->kind == JOB_PUT)
		g_hash_table_remove(all->transfers->offers, &job->name);
	else if (job->kind != JOB_READ)
		finish_copy(all, job, result, why);
	job->done(result, job->kind == JOB_READ ? job->bytes : NULL, why, job->data);
	end_requests(all, job);
	g_clear_pointer(&job->bytes, g_bytes_unref);
	g_clear_pointer(&job->asked, g_array_unref);
	g_clear_pointer(&job->why, g_free);
	job->settled_ms = all->locations->now_ms + SETTLE_MS;
	if (job->kind == JOB_PUT && job->n_done >= MAX(all->n_copies, 2))
		g_queue_push_tail(&all->settling, job);
	else
		forget(all, job);
}

static void
begin(const SegmentJobs *all, SegmentJob *job)
{
	bool wants_all = job->kind == JOB_PUT || job->kind == JOB_HAND_OVER;

	job->asked = g_array_new(false, false, sizeof(uint64_t));
	job->n_wanted = wants_all ? count_wanted(all) : 1;
	job->n_requests = job->n_wanted * (job->kind == JOB_PUT ? 2 : 1);
	job->requests = g_new0(Request, job->n_requests);
}

/* A request that has ended is a success afterwards. */
static void
run_request(Locations *locations, SegmentJob *job, Request *request)
{
	request_run(request, locations);
	if (request->state != REQUEST_ENDED)
		return;
	if (request->result != VMQ_SEGMENT_OK) {
		note_failure(job, request->result, g_steal_pointer(&request->why));
		request_clear(request, locations);
	} else if (job->late_ms == 0) {
		job->late_ms = MAX(LATE_MS, LATE_FACTOR * (locations->now_ms - request->began_ms));
	}
}

/* Returns whether this copy, or the read, is done. It is asked for again until that is so. */
static bool
run_wanted(Locations *locations, SegmentJob *job, unsigned i)
{
	Request  none = {REQUEST_NONE}, *first = &job->requests[i];
	Request *second = job->kind == JOB_PUT ? first + job->n_wanted : &none;

	run_request(locations, job, first);
	run_request(locations, job, second);
	if (first->state == REQUEST_ENDED || second->state == REQUEST_ENDED)
		return true;
	if (first->state == REQUEST_NONE && second->state == REQUEST_NONE)
		ask_next(locations, job, first);
	else if (first->state == REQUEST_OPEN && job->kind == JOB_PUT)
		ask_another_if_late(locations, job, first, second);
	return false;
}

/* Returns whether it goes on. */
static bool
run_job(SegmentJobs *all, SegmentJob *job)
{
	bool is_open = false, has_all = true;

	if (job->asked == NULL)
		begin(all, job);
	for (unsigned i = 0; i < job->n_wanted; i++)
		has_all &= run_wanted(all->locations, job, i);
	job->n_done = 0;
	for (unsigned i = 0; i < job->n_requests; i++) {
		is_open |= job->requests[i].state == REQUEST_OPEN;
		job->n_done += job->requests[i].state == REQUEST_ENDED;
	}
	if (is_open && !has_all)
		return true;
	if (job->kind == JOB_READ && job->n_done > 0)
		job->bytes = request_steal_bytes(&job->requests[0]);
	finish(all, job, judge(all, job));
	return false;
}

/* Without this, a disk that never catches up would get some more files after each AVOID_MS. */
static void
run_overtaken(SegmentJobs *all)
{
	Locations *locations = all->locations;

	for (guint n = all->overtaken.length; n > 0; n--) {
		Request *requests = g_queue_pop_head(&all->overtaken);
		bool     is_open = false;

		for (Request *one = requests; one < requests + count_wanted(all); one++) {
			request_run(one, locations);
			if (one->state != REQUEST_OPEN)
				continue;

			SegmentPeer *asked = find_asked(locations, one);

			is_open = true;
			if (asked != NULL)
				asked->late_until_ms = locations->now_ms + AVOID_MS;
		}
		if (is_open)
			g_queue_push_tail(&all->overtaken, requests);
		else
			free_requests(all, requests, count_wanted(all));
	}
}

/* ---- events ---- */

void
jobs_run(SegmentJobs *all)
{
	for (SegmentJobKind kind = JOB_READ; kind < N_JOB_KINDS; kind++) {
		const GList *link = all->queues[kind].head;
		guint        n_free = kind == JOB_READ ? ACTIVE_READS : ACTIVE_WRITES;

		/* Those that a callback adds wait for the next run. */
		for (guint n = all->queues[kind].length; n > 0 && n_free > 0; n--) {
			SegmentJob *job = link->data;

			link = link->next;
			n_free -= run_job(all, job);
		}
	}
	run_overtaken(all);
	for (const SegmentJob *put;
	     (put = g_queue_peek_head(&all->settling)) != NULL &&
	     (all->locations->now_ms >= put->settled_ms || all->locations->has_all_changed);)
		forget(all, g_queue_pop_head(&all->settling));
}

static void
add(SegmentJobs *all, SegmentJob *job)
{
	g_queue_push_tail(&all->queues[job->kind], g_memdup2(job, sizeof(*job)));
	all->locations->ops->wake(all->locations->data);
}

void
jobs_read(SegmentJobs *all, const VmqSegmentName *name, uint64_t offset, VmqSegmentDone done,
          void *data)
{
	add(all, &(SegmentJob){JOB_READ, *name, offset, NULL, done, data});
}

void
jobs_put(SegmentJobs *all, const VmqSegmentName *name, GBytes *file, VmqSegmentDone done,
         void *data)
{
	g_hash_table_insert(all->transfers->offers, g_memdup2(name, sizeof(*name)), file);
	locations_change(all->locations, name, LOCATION_PUTS, 0);
	add(all, &(SegmentJob){JOB_PUT, *name, 0, g_bytes_ref(file), done, data,
	                       g_bytes_get_size(file)});
}

uint64_t
jobs_copy(SegmentJobs *all, SegmentJobKind kind, const VmqSegmentName *name, VmqSegmentDone done,
          void *data)
{
	uint64_t size = all->locations->ops->get_size(all->locations->data, name);

	g_assert(kind >= JOB_COPY && names_get(&all->copying, name) == 0);
	names_put(&all->copying, name, NAMES_ANY);
	all->copying_bytes += size;
	add(all, &(SegmentJob){kind, *name, 0, NULL, done, data, size});
	return size;
}

void
jobs_clear(SegmentJobs *all)
{
	for (GQueue *queue = all->queues; queue < all->queues + N_JOB_KINDS; queue++) {
		for (SegmentJob *job; (job = g_queue_peek_head(queue)) != NULL;) {
			note_failure(job, VMQ_SEGMENT_AWAY, g_strdup("this node stops"));
			finish(all, job, VMQ_SEGMENT_AWAY);
		}
	}
	while (all->overtaken.length > 0)
		free_requests(all, g_queue_pop_head(&all->overtaken), count_wanted(all));
	g_queue_clear_full(&all->settling, g_free);
	names_clear(&all->handed_over);
}
