/* SPDX-License-Identifier: Apache-2.0 */
/* transfers.c - this node's shelf serves the members */
#include "segments/transfers.h"

#include "segments/request.h"

#define PIECE_BYTES VMQ_SEGMENT_READ_BYTES

/* So many files are fetched at a time. Requests beyond the other limits wait until they are repeated. */
#define ACTIVE_FETCHES 4
#define MAX_FETCHES    256
#define MAX_LOANS      64

typedef struct {
	uint64_t process, ticket;
	Memo     pull;
	GBytes  *bytes; /* NULL: the shelf is reading */
	int64_t  asked_ms;
} Loan;

typedef struct {
	uint64_t       process, id;
	VmqSegmentName name;
	Request        pull;
	uint64_t       ticket; /* 0: the shelf does not have the file yet */
	size_t         size;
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

static void
send_piece(Transfers *all, Loan *loan)
{
	VmqBytes bytes = wire_view(loan->bytes);
	size_t   position = (size_t) MIN(loan->pull.position, bytes.size);
	size_t   size = MIN(bytes.size - position, PIECE_BYTES);

	census_send(all->census, loan->process,
	            (Memo){MEMO_PIECE, loan->pull.id, .position = position, .size = bytes.size,
	                   .bytes = {size > 0 ? bytes.data + position : NULL, size}});
	if (position + size == bytes.size)
		end_loan(all, loan);
}

static Loan *
find_or_begin_loan(Transfers *all, uint64_t process, const Memo *pull)
{
	Census *census = all->census;
	GBytes *offer = g_hash_table_lookup(all->offers, &pull->name);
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
	if (offer != NULL && pull->offset == DEPOT_WHOLE)
		loan->bytes = g_bytes_ref(offer);
	else
		census->ops->load(census->data, loan->ticket, &pull->name, pull->offset);
	return loan;
}

static void
take_pull(Transfers *all, uint64_t process, const Memo *pull)
{
	Loan *loan = find_or_begin_loan(all, process, pull);

	if (loan == NULL)
		return;
	loan->pull.position = pull->position;
	loan->asked_ms = all->census->now_ms;
	if (loan->bytes != NULL)
		send_piece(all, loan);
}

static void
on_loaded(Transfers *all, Loan *loan, VmqSegmentResult result, GBytes *bytes, const char *why)
{
	Census *census = all->census;

	if (result == VMQ_SEGMENT_OK) {
		loan->bytes = g_bytes_ref(bytes);
		send_piece(all, loan);
		return;
	}
	if ((result == VMQ_SEGMENT_DAMAGED || result == VMQ_SEGMENT_MISSING) &&
	    fellow_has_copy(census->self, &loan->pull.name)) {
		census_change(census, &loan->pull.name, CENSUS_DAMAGED, 0);
		census->ops->on_damaged(census->data, why);
	}
	census_send(census, loan->process,
	            (Memo){MEMO_PIECE, loan->pull.id, .result = result, .bytes = view_text(why)});
	end_loan(all, loan);
}

/* ---- fetches ---- */

static void
free_fetch(void *fetch)
{
	request_clear(&((Fetch *) fetch)->pull);
	g_free(fetch);
}

static void
end_fetch(Transfers *all, Fetch *fetch, VmqSegmentResult result, const char *why)
{
	census_send(all->census, fetch->process,
	            (Memo){MEMO_KEPT, fetch->id, .result = result, .size = fetch->size,
	                   .bytes = view_text(why)});
	g_queue_remove(&all->fetches, fetch);
	free_fetch(fetch);
}

static void
take_keep(Transfers *all, uint64_t process, const Memo *keep)
{
	Fetch fetch = {process, keep->id, keep->name};

	/* A sweep with the older map might not ask the journal that has the name. */
	if (keep->version > all->census->map->version)
		return;
	for (const GList *link = all->fetches.head; link != NULL; link = link->next) {
		const Fetch *other = link->data;

		if (other->process == process && other->id == keep->id) {
			census_send(all->census, process, (Memo){MEMO_KEEPING, keep->id});
			return;
		}
	}
	if (all->fetches.length < MAX_FETCHES)
		g_queue_push_tail(&all->fetches, g_memdup2(&fetch, sizeof(fetch)));
}

/* Returns whether it goes on. */
static bool
run_fetch(Transfers *all, Fetch *fetch)
{
	Census *census = all->census;

	if (fetch->ticket != 0)
		return true;
	if (census->self->is_stopping && fetch->process != census->self->process) {
		end_fetch(all, fetch, VMQ_SEGMENT_AWAY, "it stops");
		return false;
	}
	if (fellow_has_copy(census->self, &fetch->name)) {
		end_fetch(all, fetch, VMQ_SEGMENT_OK, NULL);
		return false;
	}
	if (fetch->pull.state == REQUEST_NONE)
		request_begin(&fetch->pull, census, fetch->process,
		              (Memo){MEMO_PULL, .offset = DEPOT_WHOLE, .name = fetch->name});
	request_run(&fetch->pull, census);
	if (fetch->pull.state == REQUEST_OPEN)
		return true;
	if (fetch->pull.result != VMQ_SEGMENT_OK) {
		end_fetch(all, fetch, VMQ_SEGMENT_AWAY, fetch->pull.why);
		return false;
	}

	g_autoptr(GBytes) file = request_steal_bytes(&fetch->pull);

	fetch->size = g_bytes_get_size(file);
	fetch->ticket = ++census->last_id;
	census->ops->store(census->data, fetch->ticket, &fetch->name, file);
	return true;
}

static void
on_stored(Transfers *all, Fetch *fetch, VmqSegmentResult result, const char *why)
{
	if (result == VMQ_SEGMENT_OK) {
		census_change(all->census, &fetch->name, CENSUS_HAS, CENSUS_DAMAGED);
		census_run(all->census); /* first, so that the segment never seems to lack this copy */
	}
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
	for (const GList *link = all->fetches.head; link != NULL; link = link->next)
		request_take(&((Fetch *) link->data)->pull, all->census, from, memo);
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
		if (((const Fetch *) link->data)->ticket == ticket) {
			on_stored(all, link->data, result, why);
			return;
		}
	}
}

void
transfers_run(Transfers *all)
{
	for (guint i = 0; i < MIN(all->fetches.length, ACTIVE_FETCHES);)
		i += run_fetch(all, g_queue_peek_nth(&all->fetches, i));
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
	*all = (Transfers){census, .offers = names_new()};
}

void
transfers_clear(Transfers *all)
{
	while (all->loans.length > 0)
		end_loan(all, g_queue_peek_head(&all->loans));
	g_queue_clear_full(&all->fetches, free_fetch);
	g_hash_table_unref(all->offers);
}
