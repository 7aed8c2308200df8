/* SPDX-License-Identifier: Apache-2.0 */
/* roster.c - the failure detector: tracks the other nodes, and guesses which are dead */
#include "agent/roster.h"

/* A hello (heartbeat) names at most this many live processes, and as many that have ended. */
#define MAX_NAMED (2 * MAP_MAX_MEMBERS)

/* After a gap in its hellos, a process counts as slow for this many ack_timeouts. */
#define SLOW_FOR 5

static void
free_contact(void *contact)
{
	g_bytes_unref(((Contact *) contact)->extents);
	g_free(contact);
}

void
roster_init(Roster *roster, uint64_t own_process, int64_t ack_timeout_ms, int64_t takeover_after_ms,
            int64_t now_ms)
{
	*roster = (Roster){ack_timeout_ms,
	                   takeover_after_ms,
	                   now_ms,
	                   own_process,
	                   .contacts = g_ptr_array_new_with_free_func(free_contact),
	                   .by_process = g_hash_table_new(g_int64_hash, g_int64_equal),
	                   .by_disk = g_hash_table_new(g_int64_hash, g_int64_equal)};
}

void
roster_clear(Roster *roster)
{
	g_clear_pointer(&roster->by_process, g_hash_table_unref);
	g_clear_pointer(&roster->by_disk, g_hash_table_unref);
	g_clear_pointer(&roster->contacts, g_ptr_array_unref);
}

/* Subtracts `deaf_ms`, a time in which this node could not receive, from the others' silence. */
static void
excuse_silence(Roster *roster, int64_t deaf_ms)
{
	for (unsigned i = 0; i < roster->contacts->len; i++) {
		Contact *contact = roster->contacts->pdata[i];

		contact->sign_ms = MIN(contact->sign_ms + deaf_ms, roster->now_ms);
	}
}

void
roster_set_time(Roster *roster, int64_t now_ms)
{
	int64_t pause_ms = now_ms - roster->now_ms;

	roster->now_ms = now_ms;
	if (pause_ms > roster->ack_timeout_ms)
		excuse_silence(roster, pause_ms);
}

void
roster_forgive(Roster *roster)
{
	for (unsigned i = 0; i < roster->contacts->len; i++)
		((Contact *) roster->contacts->pdata[i])->sign_ms = roster->now_ms;
}

Contact *
roster_find(const Roster *roster, uint64_t process)
{
	return g_hash_table_lookup(roster->by_process, &process);
}

/* Rebuilds `by_disk`. Call it when a contact is removed, or reports another disk ID. */
static void
index_disks(Roster *roster)
{
	g_hash_table_remove_all(roster->by_disk);
	for (unsigned i = roster->contacts->len; i-- > 0;) {
		Contact *contact = roster->contacts->pdata[i];

		if (contact->hello.disk == 0)
			continue;
		contact->next_of_disk = g_hash_table_lookup(roster->by_disk, &contact->hello.disk);
		g_hash_table_insert(roster->by_disk, &contact->hello.disk, contact);
	}
}

static Contact *
get_contact(Roster *roster, uint64_t process)
{
	Contact *contact = roster_find(roster, process);

	if (contact == NULL) {
		contact = g_new(Contact, 1);
		*contact =
			(Contact){process, .sign_ms = roster->now_ms, .shunned_ms = roster->now_ms};
		g_ptr_array_add(roster->contacts, contact);
		g_hash_table_insert(roster->by_process, &contact->process, contact);
	}
	return contact;
}

bool
roster_is_heard(const Roster *roster, const Contact *contact)
{
	return contact != NULL && contact->hello.disk != 0 && !contact->has_ended &&
	       roster->now_ms - contact->heard_ms < roster->ack_timeout_ms;
}

bool
roster_is_slow(const Roster *roster, const Contact *contact)
{
	if (contact == NULL || contact->has_ended)
		return false;

	int64_t since_ms =
		roster_is_heard(roster, contact) ? contact->resumed_ms : contact->heard_ms;

	return since_ms != 0 && roster->now_ms - since_ms < SLOW_FOR * roster->ack_timeout_ms;
}

Contact *
roster_find_disk(const Roster *roster, uint64_t cluster, uint64_t disk)
{
	Contact *best = NULL;

	for (Contact *contact = g_hash_table_lookup(roster->by_disk, &disk); contact != NULL;
	     contact = contact->next_of_disk)
		if (contact->hello.cluster.id == cluster && roster_is_heard(roster, contact) &&
		    (best == NULL || contact->heard_ms > best->heard_ms))
			best = contact;
	return best;
}

Contact *
roster_find_member(const Roster *roster, const Map *map, uint64_t disk)
{
	const MapMember *member = map_find_disk(map, disk);
	Contact         *contact = roster_find_disk(roster, map->cluster, disk);

	if (contact != NULL && member != NULL &&
	    roster_is_heard(roster, roster_find(roster, member->process)))
		return roster_find(roster, member->process);
	return contact;
}

bool
roster_is_double(const Roster *roster, const Map *map, uint64_t process, uint64_t disk)
{
	const MapMember *member = map != NULL ? map_find_disk(map, disk) : NULL;

	return member != NULL && member->process != process &&
	       (member->process == roster->own_process ||
	        roster_is_heard(roster, roster_find(roster, member->process)));
}

Contact *
roster_find_last(const Roster *roster, uint64_t disk)
{
	Contact *last = NULL;

	for (Contact *contact = g_hash_table_lookup(roster->by_disk, &disk); contact != NULL;
	     contact = contact->next_of_disk)
		if (last == NULL || contact->heard_ms > last->heard_ms)
			last = contact;
	return last;
}

static bool
is_dead(const Roster *roster, const Contact *contact, int64_t for_ms)
{
	int64_t silent_ms = roster->now_ms - contact->sign_ms - for_ms;

	if (contact->has_ended || contact->is_said_to_have_ended)
		return silent_ms >= roster->ack_timeout_ms;
	return silent_ms >= roster->takeover_after_ms * (roster->is_minority ? 2 : 1);
}

bool
roster_is_dead(const Roster *roster, uint64_t process, int64_t for_ms)
{
	const Contact *contact = roster_find(roster, process);

	return contact != NULL && is_dead(roster, contact, for_ms);
}

bool
roster_is_member_dead(const Roster *roster, const Map *map, const MapMember *member)
{
	return roster_is_dead(roster, member->process, 0) &&
	       roster_find_disk(roster, map->cluster, member->disk) == NULL;
}

bool
roster_is_apart(const Roster *roster, uint64_t process, int64_t for_ms)
{
	const Contact *contact = roster_find(roster, process);

	return contact != NULL && contact->apart_ms != 0 &&
	       roster->now_ms - contact->apart_ms >= for_ms;
}

static void
note_apart(const Roster *roster, Contact *contact)
{
	if (roster_is_heard(roster, contact) || contact->vouched_ms == 0 ||
	    roster->now_ms - contact->vouched_ms >= roster->ack_timeout_ms)
		contact->apart_ms = 0;
	else if (contact->apart_ms == 0)
		contact->apart_ms = roster->now_ms;
}

/*
 * Time that we spend in a minority does not count as the others' silence, so that they have time to dial again.
 * Earlier silence still counts, or a flapping link could put off the failover of a dead node for ever.
 */
static void
set_minority(Roster *roster, bool is_minority)
{
	if (is_minority && !roster->is_minority)
		roster->majority_ms = roster->now_ms - roster->ack_timeout_ms;
	if (!is_minority && roster->is_minority)
		excuse_silence(roster, roster->now_ms - roster->majority_ms);
	roster->is_minority = is_minority;
}

void
roster_update(Roster *roster, const Map *map)
{
	unsigned n_members = map != NULL ? map->n_members : 0, n_heard = 0;

	for (unsigned i = 0; i < n_members; i++) {
		uint64_t process = map->members[i].process;
		Contact *contact = process != roster->own_process ? get_contact(roster, process)
		                                                  : roster_find(roster, process);

		n_heard += process == roster->own_process || roster_is_heard(roster, contact);
		if (contact != NULL)
			contact->is_in_map = true;
	}
	set_minority(roster, 2 * n_heard < n_members);

	unsigned n_before = roster->contacts->len;

	for (unsigned i = n_before; i-- > 0;) {
		Contact *contact = roster->contacts->pdata[i];
		bool     is_kept = contact->is_linked || contact->is_in_map;

		contact->is_in_map = false;
		note_apart(roster, contact);
		if (!is_kept && is_dead(roster, contact, roster->takeover_after_ms)) {
			g_hash_table_remove(roster->by_process, &contact->process);
			g_ptr_array_remove_index(roster->contacts, i);
		}
	}
	if (roster->contacts->len != n_before)
		index_disks(roster);
}

void
roster_note_writers(Roster *roster, const Map *old, const Map *map)
{
	for (unsigned i = 0; i < map->n_journals; i++) {
		const MapJournal *entry = &map->journals[i];
		const MapJournal *was = old != NULL ? map_find_journal(old, entry->id) : NULL;
		Contact          *contact = roster_find(roster, entry->writer);

		if (contact != NULL && (was == NULL || was->writer != entry->writer))
			contact->sign_ms = roster->now_ms;
	}
}

void
roster_set_link(Roster *roster, uint64_t process, bool is_up, bool has_ended)
{
	Contact *contact = get_contact(roster, process);

	contact->is_linked = is_up;
	contact->has_ended = has_ended;
}

static void
put_processes(const Roster *roster, bool have_ended, GByteArray *out)
{
	uint64_t list[1 + MAX_NAMED];
	size_t   n = 0;

	for (unsigned i = 0; i < roster->contacts->len && n < MAX_NAMED; i++) {
		const Contact *contact = roster->contacts->pdata[i];

		if (have_ended ? contact->has_ended : roster_is_heard(roster, contact))
			list[++n] = contact->process;
	}
	list[0] = n;
	wire_put_numbers(out, list, 1 + n);
}

void
roster_put_hello(const Roster *roster, const Hello *own, GByteArray *out)
{
	uint64_t numbers[] = {own->disk,
	                      own->cluster.id,
	                      own->cluster.founded_ms,
	                      own->cluster.was_shared,
	                      own->version,
	                      own->saved_version,
	                      own->flags | (uint64_t) own->probe_ms << 32};

	wire_put(out, WIRE_HELLO, 1);
	wire_put_numbers(out, numbers, G_N_ELEMENTS(numbers));
	put_processes(roster, false, out);
	put_processes(roster, true, out);
}

static Reader
take_processes(Reader *in)
{
	uint64_t n = wire_take(in);

	if (n > MAX_NAMED)
		reader_refuse(in, "too many processes");
	return (Reader){.rest = reader_take(in, in->why == NULL ? 8 * n : 0)};
}

const Contact *
roster_take_hello(Roster *roster, uint64_t process, Reader *in)
{
	Hello    hello;
	Contact *contact;

	hello.disk = wire_take(in);
	hello.cluster.id = wire_take(in);
	hello.cluster.founded_ms = wire_take(in);
	hello.cluster.was_shared = wire_take(in) != 0;
	hello.version = wire_take(in);
	hello.saved_version = wire_take(in);
	hello.flags = reader_take_le(in, 4);
	hello.probe_ms = (uint32_t) reader_take_le(in, 4);

	Reader heard = take_processes(in);
	Reader ended = take_processes(in);

	if (in->why != NULL || hello.disk == 0)
		return NULL;
	while (heard.rest.size > 0) {
		if ((contact = roster_find(roster, wire_take(&heard))) == NULL)
			continue;
		contact->sign_ms = contact->vouched_ms = roster->now_ms;
		contact->is_said_to_have_ended = false;
	}
	while (ended.rest.size > 0)
		if ((contact = roster_find(roster, wire_take(&ended))) != NULL)
			contact->is_said_to_have_ended = true;
	contact = get_contact(roster, process);

	bool has_new_disk = contact->hello.disk != hello.disk;

	if (!has_new_disk && !roster_is_heard(roster, contact))
		contact->resumed_ms = roster->now_ms;
	contact->hello = hello;
	if (has_new_disk)
		index_disks(roster);
	g_bytes_unref(contact->extents);
	contact->extents = g_bytes_new(in->rest.data, in->rest.size);
	contact->heard_ms = contact->sign_ms = roster->now_ms;
	contact->has_ended = contact->is_said_to_have_ended = false;
	return contact;
}
