/* SPDX-License-Identifier: Apache-2.0 */
/* transfers.c - this node's shelf serves the members */
#include "segments/transfers.h"

#include "segments/request.h"

/* No fetch begins while the files of those under way take so much memory. */
#define FETCHING_BYTES (UINT64_C(12) << 20)
#define UNTOLD_BYTES   (FETCHING_BYTES / 4) /* version 0.2.0 does not tell the size of a file */

/* Requests beyond these limits wait until they are repeated. */
#define MAX_FETCHES 2048
#define MAX_LOANS   512

typedef struct {
	uint64_t process, ticket;
	Memo     pull;
	GBytes  *bytes; /* NULL: the shelf is reading */
	int64_t  asked_ms;
} Loan;

typedef enum { FETCH_WAITS, FETCH_CHECKS, FETCH_PULLS, FETCH_STORES } FetchState;

typedef struct {
	uint64_t   process;
	Memo       keep;
	FetchState state;
	Request    pull;
	uint64_t   ticket; /* of the check or the store */
	size_t     size;   /* that was stored */
} Fetch;

static VmqBytes
view_text(const char *text)
{
	return vmq_bytes(text != NULL ? text : "");
}

/* ---- loans ---- */

static void
end_loan(Transfers *all, Loan *loan)
{
	g_queue_remove(&all->loans, loan);
	g_bytes_unref(loan->bytes);
	g_free(loan);
}

/* Returns whether it was the last one. */
static bool
send_piece(Transfers *all, uint64_t process, const Memo *pull, GBytes *whole)
{
	VmqBytes bytes = wire_view(whole);
	size_t   position = (size_t) MIN(pull->position, bytes.size);
	size_t   size = MIN(bytes.size - position, MEMO_PIECE_BYTES);

	census_send(all->census, process,
	            (Memo){MEMO_PIECE, pull->id, .position = position, .size = bytes.size,
	                   .bytes = {size > 0 ? bytes.data + position : NULL, size}});
	return position + size == bytes.size;
}

static void
serve_loan(Transfers *all, Loan *loan)
{
	loan->asked_ms = all->census->now_ms;
	if (loan->bytes != NULL && send_piece(all, loan->process, &loan->pull, loan->bytes))
		end_loan(all, loan);
}

static Loan *
find_or_begin_loan(Transfers *all, uint64_t process, const Memo *pull)
{
	Census *census = all->census;
	Loan   *loan;

	for (const GList *link = all->loans.head; link != NULL; link = link->next) {
		loan = link->data;
		if (loan->process == process && loan->pull.id == pull->id)
			return loan;
	}
	if (all->loans.length >= MAX_LOANS)
		return NULL;
	loan = g_new(Loan, 1);
	*loan = (Loan){process, ++census->last_id, {.id = pull->id, .name = pull->name}};
	g_queue_push_tail(&all->loans, loan);
	census->ops->load(census->data, loan->ticket, &pull->name, pull->offset);
	return loan;
}

static void
take_pull(Transfers *all, uint64_t process, const Memo *pull)
{
	GBytes *offer = g_hash_table_lookup(all->offers, &pull->name);

	if (offer != NULL && pull->offset == DEPOT_WHOLE) {
		send_piece(all, process, pull, offer);
		return;
	}

	Loan *loan = find_or_begin_loan(all, process, pull);

	if (loan == NULL)
		return;
	loan->pull.position = pull->position;
	serve_loan(all, loan);
}

static void
on_loaded(Transfers *all, Loan *loan, VmqSegmentResult result, GBytes *bytes, const char *why)
{
	Census *census = all->census;

	if (result == VMQ_SEGMENT_OK) {
		loan->bytes = g_bytes_ref(bytes);
		serve_loan(all, loan);
		return;
	}
	if (result != VMQ_SEGMENT_AWAY)
		census_note_read(census, &loan->pull.name, result, why);
	census_send(census, loan->process,
	            (Memo){MEMO_PIECE, loan->pull.id, .result = result, .bytes = view_text(why)});
	end_loan(all, loan);
}

/* ---- fetches ---- */

static void
set_state(Fetch *fetch, FetchState next)
{
	g_assert(next > fetch->state);
	fetch->state = next;
}

static void
free_fetch(Transfers *all, Fetch *fetch)
{
	if (fetch->state != FETCH_WAITS)
		names_put(&all->fetching, &fetch->keep.name, 0);
	g_queue_remove(&all->fetches, fetch);
	request_clear(&fetch->pull, all->census);
	g_free(fetch);
}

static void
end_fetch(Transfers *all, Fetch *fetch, VmqSegmentResult result, const char *why)
{
	census_send(all->census, fetch->process,
	            (Memo){MEMO_KEPT, fetch->keep.id, .result = result, .size = fetch->size,
	                   .bytes = view_text(why)});
	free_fetch(all, fetch);
}

static void
take_keep(Transfers *all, uint64_t process, const Memo *keep)
{
	Fetch fetch = {process,
	               {.id = keep->id,
	                .offset = keep->offset,
	                .size = MIN(keep->size, INT32_MAX),
	                .name = keep->name}};

	/* A sweep with the older map might not ask the journal that has the name. */
	if (keep->version > all->census->map->version)
		return;
	for (const GList *link = all->fetches.head; link != NULL; link = link->next) {
		const Fetch *other = link->data;

		if (other->process == process && other->keep.id == keep->id) {
			census_send(all->census, process, (Memo){MEMO_KEEPING, keep->id});
			return;
		}
	}
	if (all->fetches.length < MAX_FETCHES)
		g_queue_push_tail(&all->fetches, g_memdup2(&fetch, sizeof(fetch)));
}

static void
store(Census *census, Fetch *fetch, GBytes *file)
{
	set_state(fetch, FETCH_STORES);
	fetch->size = g_bytes_get_size(file);
	fetch->ticket = ++census->last_id;
	census->ops->store(census->data, fetch->ticket, &fetch->keep.name, file);
}

static bool
lacks_spare_room(const Census *census, const Memo *keep)
{
	return keep->offset == MEMO_IF_SPARE_ROOM &&
	       !(names_get(&census->self->names, &keep->name) & CENSUS_HAS) &&
	       !census->ops->has_spare_room(census->data, keep->size);
}

static void
pull_file(Transfers *all, Fetch *fetch)
{
	Census       *census = all->census;
	const Fellow *from = census_find(census, fetch->process);

	if (from == NULL || (census->self->is_stopping && from != census->self)) {
		end_fetch(all, fetch, VMQ_SEGMENT_AWAY, "it stops");
		return;
	}
	if (lacks_spare_room(census, &fetch->keep)) {
		end_fetch(all, fetch, VMQ_SEGMENT_FULL,
		          "its segments take four fifths of their room; free some space, or raise "
		          "max_segment_bytes");
		return;
	}
	if (fetch->pull.state == REQUEST_NONE)
		request_begin(&fetch->pull, census, from,
		              (Memo){MEMO_PULL, .offset = DEPOT_WHOLE, .size = fetch->keep.size,
		                     .name = fetch->keep.name});
	request_run(&fetch->pull, census);
	if (fetch->pull.state == REQUEST_OPEN)
		return;
	if (fetch->pull.result != VMQ_SEGMENT_OK) {
		end_fetch(all, fetch, VMQ_SEGMENT_AWAY, fetch->pull.why);
		return;
	}

	g_autoptr(GBytes) file = request_steal_bytes(&fetch->pull);

	store(census, fetch, file);
}

static void
begin_fetch(Transfers *all, Fetch *fetch)
{
	Census *census = all->census;
	GBytes *offer = g_hash_table_lookup(all->offers, &fetch->keep.name);

	if (names_get(&all->fetching, &fetch->keep.name) != 0)
		return;
	names_put(&all->fetching, &fetch->keep.name, NAMES_ANY);
	if (fellow_has_copy(census->self, &fetch->keep.name) && !census->self->is_stopping) {
		set_state(fetch, FETCH_CHECKS);
		fetch->ticket = ++census->last_id;
		census->ops->load(census->data, fetch->ticket, &fetch->keep.name, DEPOT_WHOLE);
	} else if (offer != NULL && fetch->process == census->self->process) {
		store(census, fetch, offer);
	} else {
		set_state(fetch, FETCH_PULLS);
	}
}

static void
on_checked(Transfers *all, Fetch *fetch, VmqSegmentResult result, const char *why)
{
	census_note_read(all->census, &fetch->keep.name, result, why);
	if (result == VMQ_SEGMENT_OK && fellow_has_copy(all->census->self, &fetch->keep.name))
		end_fetch(all, fetch, VMQ_SEGMENT_OK, NULL);
	else
		set_state(fetch, FETCH_PULLS);
}

static void
on_stored(Transfers *all, Fetch *fetch, VmqSegmentResult result, const char *why)
{
	g_assert(fetch->state == FETCH_STORES);
	if (result == VMQ_SEGMENT_OK)
		census_change(all->census, &fetch->keep.name, CENSUS_HAS, CENSUS_DAMAGED);
	end_fetch(all, fetch, result, why);
}

/* ---- events ---- */

void
transfers_take(Transfers *all, const Fellow *from, const Memo *memo)
{
	if (memo->kind == MEMO_PULL)
		take_pull(all, from->process, memo);
	else if (memo->kind == MEMO_KEEP)
		take_keep(all, from->process, memo);
}

void
transfers_answer(Transfers *all, uint64_t ticket, VmqSegmentResult result, GBytes *bytes,
                 const char *why)
{
	for (const GList *link = all->loans.head; link != NULL; link = link->next) {
		if (((const Loan *) link->data)->ticket == ticket) {
			on_loaded(all, link->data, result, bytes, why);
			return;
		}
	}
	for (const GList *link = all->fetches.head; link != NULL; link = link->next) {
		Fetch *fetch = link->data;

		if (fetch->ticket == ticket) {
			(fetch->state == FETCH_CHECKS ? on_checked : on_stored)(all, fetch, result,
			                                                        why);
			return;
		}
	}
}

void
transfers_run(Transfers *all)
{
	uint64_t bytes = 0;

	for (const GList *link = all->fetches.head; link != NULL;) {
		Fetch *fetch = link->data;
		bool   is_own = fetch->process == all->census->self->process; /* in memory anyway */

		link = link->next;
		if (fetch->state == FETCH_WAITS && (is_own || bytes < FETCHING_BYTES))
			begin_fetch(all, fetch);
		if (!is_own)
			bytes += fetch->keep.size != 0 ? fetch->keep.size : UNTOLD_BYTES;
		if (fetch->state == FETCH_PULLS)
			pull_file(all, fetch);
	}
	for (const GList *link = all->loans.head; link != NULL;) {
		Loan *loan = link->data;

		link = link->next;
		if (loan->bytes != NULL && all->census->now_ms - loan->asked_ms >= 4 * MEMO_REPEAT_MS)
			end_loan(all, loan);
	}
}

void
transfers_init(Transfers *all, Census *census)
{
	*all = (Transfers){census, .offers = g_hash_table_new_full(
					   census_hash_name, census_are_names_equal, g_free, NULL)};
}

void
transfers_clear(Transfers *all)
{
	while (all->loans.length > 0)
		end_loan(all, g_queue_peek_head(&all->loans));
	while (all->fetches.length > 0)
		free_fetch(all, g_queue_peek_head(&all->fetches));
	g_hash_table_unref(all->offers);
}
