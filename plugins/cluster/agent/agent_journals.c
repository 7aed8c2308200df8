/* SPDX-License-Identifier: Apache-2.0 */
/* agent_journals.c - opens, closes and deletes journals to match this node's saved cluster map */
#include "agent/agent_priv.h"

/* A live node that ignores our replica stream gets no new replica for this many ack_timeouts. */
#define SHUNNED_FOR 5

static Holding *
find_holding(const Agent *agent, uint64_t journal)
{
	return g_hash_table_lookup(agent->by_journal, &journal);
}

static Holding *
add_holding(Agent *agent, uint64_t journal, bool has_copy, uint64_t epoch)
{
	Holding *holding = g_new0(Holding, 1);

	holding->journal = journal;
	holding->useful_ms = agent->roster.now_ms;
	holding->replica =
		replica_new(journal, has_copy, epoch, &agent->replica_host, agent->roster.now_ms);
	g_ptr_array_add(agent->holdings, holding);
	g_hash_table_insert(agent->by_journal, &holding->journal, holding);
	return holding;
}

static void
free_holding(void *data)
{
	Holding *holding = data;

	writer_free(holding->writer);
	replica_free(holding->replica);
	g_free(holding);
}

/* ---- the callbacks of writers and replicas ---- */

static bool
on_part(void *data, uint64_t process, const StreamPart *part)
{
	Agent *agent = data;

	g_byte_array_set_size(agent->out, 0);
	stream_put_part(agent->out, part);
	return agent->ops->send(agent->data, process, wire_view_array(agent->out), true);
}

static void
on_receipt(void *data, uint64_t process, const StreamReceipt *receipt)
{
	Agent *agent = data;

	g_byte_array_set_size(agent->out, 0);
	stream_put_receipt(agent->out, receipt);
	agent->ops->send(agent->data, process, wire_view_array(agent->out), false);
}

static void
on_snapshot(void *data, uint64_t journal)
{
	Agent *agent = data;

	agent->ops->snapshot(agent->data, journal);
}

static void
on_release(void *data, uint64_t journal, uint64_t position)
{
	Agent *agent = data;

	agent->ops->release(agent->data, journal, position);
}

static void
on_overflow(void *data, uint64_t disk)
{
	const Agent     *agent = data;
	const MapMember *member = map_find_disk(agent->map, disk);

	if (member != NULL)
		agent_log(agent, AGENT_LOG_WARN,
		          "the replica on %s lacks more than max_copy_backlog, and begins anew: "
		          "check "
		          "its link and its disk",
		          member->name);
}

static uint64_t
find_process(void *data, uint64_t disk)
{
	const Agent   *agent = data;
	const Contact *contact = roster_find_member(&agent->roster, agent->map, disk);

	return contact != NULL ? contact->process : 0;
}

void
agent_init_journals(Agent *agent, const AgentSetup *setup)
{
	agent->holdings = g_ptr_array_new_with_free_func(free_holding);
	agent->by_journal = g_hash_table_new(g_int64_hash, g_int64_equal);
	agent->writer_config = (WriterConfig){setup->ack_timeout_ms, setup->max_backlog};
	agent->replica_host = (ReplicaHost){&agent->ops->copies, agent->data, on_receipt, agent};
	if (setup->state == NULL && setup->found_journal != 0)
		add_holding(agent, setup->found_journal, true, 0);

	/* A copy's epoch is not stored, so assume the highest possible one: the saved map's. */
	for (unsigned i = 0; i < setup->n_copies; i++) {
		const MapJournal *entry =
			agent->latest != NULL ? map_find_journal(agent->latest, setup->copies[i])
					      : NULL;

		add_holding(agent, setup->copies[i], true, entry != NULL ? entry->epoch : 0);
	}
}

/* ---- following the map ---- */

static bool
may_write(const Agent *agent, const MapJournal *entry, const Holding *holding)
{
	if (entry->writer == agent->self.process)
		return true;

	/*
	 * A restarted node may write before the map names its new process, if the map names its previous run
	 * and lists no replica: then nobody else can take over. But it must not do so if:
	 * - the journal is draining, as a newer map may have removed it;
	 * - our proposal to list a replica is unanswered (`adding_in`), as it may have succeeded;
	 * - failover is possible, as our map may be from a backup and omit a replica;
	 * - there are other members and we started less than ack_timeout ago, as they may yet send us a map
	 *   from which an operator has removed this node.
	 */
	if (entry->writer_disk != agent->self.disk || entry->in_sync.n > 1 ||
	    roster_is_double(&agent->roster, agent->map, agent->self.process, agent->self.disk))
		return false;
	return (holding != NULL && holding->writer != NULL) ||
	       (entry->state == MAP_ACTIVE && agent->adding_in <= agent->map->version &&
	        map_find_disk(agent->map, agent->self.disk) != NULL &&
	        (agent->map->n_members == 1 ||
	         (agent->is_settled && !placement_may_fail_over(&agent->self, agent->map))));
}

static MapCopies
find_unskipped(const Agent *agent, const MapJournal *entry)
{
	MapCopies disks = {0};

	for (unsigned i = 0; i < entry->in_sync.n; i++)
		if (entry->in_sync.disks[i] != agent->self.disk &&
		    map_find_skipped(agent->map, entry->id, entry->in_sync.disks[i]) == NULL)
			map_copies_add(&disks, entry->in_sync.disks[i]);
	return disks;
}

static void
write_journal(Agent *agent, const MapJournal *entry)
{
	static const WriterOps ops = {on_part, on_snapshot, on_release, on_overflow};
	Holding               *holding = find_holding(agent, entry->id);
	int64_t                now_ms = agent->roster.now_ms;

	if (holding == NULL)
		holding = add_holding(agent, entry->id, false, entry->epoch);
	if (holding->writer == NULL) {
		if (entry->in_sync.n > 1 && !agent_compare(agent, entry, holding))
			return;
		holding->comparison = (Comparison){0};
		holding->unskipped = find_unskipped(agent, entry);
		holding->writer = writer_new(entry, &agent->writer_config, &ops, agent);
		holding->state = MAP_ACTIVE;
		holding->load = entry->state == MAP_DRAINING ? LOAD_PENDING : LOAD_DONE;
		agent->has_adopted |= entry->id == agent->adopted.id;
		agent->ops->open(agent->data, entry, replica_has_copy(holding->replica));
	}
	replica_take_over(holding->replica, entry->epoch, now_ms);
	writer_set_entry(holding->writer, entry, agent->map != NULL ? agent->map->version : 0,
	                 now_ms);
	if (entry->state == MAP_DRAINING && holding->state == MAP_ACTIVE) {
		holding->state = MAP_DRAINING;
		agent->ops->drain(agent->data, entry->id);
	}
}

/* Returns whether a journal is about to enter the map, or is in a map that is not saved yet. */
static bool
is_arriving(const Agent *agent, uint64_t journal)
{
	return journal == agent->carried.id || journal == agent->adopted.id ||
	       (agent->latest != NULL && map_find_journal(agent->latest, journal) != NULL);
}

void
agent_follow_map(Agent *agent)
{
	for (unsigned i = 0; i < agent->holdings->len; i++) {
		Holding          *holding = agent->holdings->pdata[i];
		const MapJournal *entry = agent_find_entry(agent, holding->journal);

		if (entry == NULL || entry->writer != agent->self.process)
			holding->comparison = (Comparison){0};
		if (holding->writer == NULL ||
		    (entry != NULL ? may_write(agent, entry, holding)
		                   : is_arriving(agent, holding->journal)))
			continue;
		g_clear_pointer(&holding->writer, writer_free);
		holding->is_empty = false;
		holding->load = LOAD_DONE;
		holding->wanted = (MapCopies){0};
		agent->ops->close(agent->data, holding->journal);
	}
	for (unsigned i = 0; agent->map != NULL && i < agent->map->n_journals; i++) {
		const MapJournal *entry = &agent->map->journals[i];

		if (may_write(agent, entry, find_holding(agent, entry->id)))
			write_journal(agent, entry);

		Holding *holding = find_holding(agent, entry->id);

		if (holding != NULL)
			holding->is_only = entry->state == MAP_ACTIVE && entry->in_sync.n == 1 &&
			                   entry->writer_disk == agent->self.disk &&
			                   agent->adding_in <= agent->map->version;
	}
	if (agent_find_entry(agent, agent->adopted.id) != NULL)
		agent->adopted.id = 0;
	if (agent->carried.id != 0 && !agent->former.exists &&
	    agent_find_entry(agent, agent->carried.id) == NULL)
		write_journal(agent, &(MapJournal){.id = agent->carried.id,
		                                   .state = MAP_ACTIVE,
		                                   .epoch = agent->carried.epoch,
		                                   .writer_disk = agent->self.disk,
		                                   .in_sync = {1, {agent->self.disk}}});
}

static void
tend_writer(Agent *agent, Holding *holding, const MapJournal *entry)
{
	const Roster *roster = &agent->roster;

	/* Replication starts only when the map names this process as the writer. */
	if (entry == NULL || entry->writer != agent->self.process)
		return;
	if (holding->load == LOAD_FAILED)
		agent_find_whole_copy(agent, entry, holding);
	for (unsigned i = 0; i < holding->wanted.n; i++) {
		uint64_t disk = holding->wanted.disks[i];
		Contact *contact = roster_find_disk(roster, agent->map->cluster, disk);

		if (contact != NULL &&
		    writer_get_silence_ms(holding->writer, disk, roster->now_ms) >=
		            roster->ack_timeout_ms)
			contact->shunned_ms = roster->now_ms + SHUNNED_FOR * roster->ack_timeout_ms;
	}
	holding->wanted = placement_choose(&agent->self, agent->map, entry, holding->writer);
	writer_set_feeds(holding->writer, &holding->wanted, roster->now_ms);
	writer_tick(holding->writer, find_process, agent, roster->now_ms);
}

/* Returns whether to delete our copy: the journal is gone, or its live writer has no use for it. */
static bool
tend_copy(Agent *agent, Holding *holding, const MapJournal *entry)
{
	const Roster *roster = &agent->roster;

	if (entry == NULL)
		return !is_arriving(agent, holding->journal);
	holding->useful_ms = MAX(holding->useful_ms, replica_get_fed_ms(holding->replica));
	if (map_copies_has(&entry->in_sync, agent->self.disk) ||
	    !roster_is_heard(roster, roster_find(roster, entry->writer)))
		holding->useful_ms = roster->now_ms;
	holding->is_stray = roster->now_ms - holding->useful_ms >=
	                    (agent->phase == AGENT_LEAVING ? roster->ack_timeout_ms
	                                                   : roster->takeover_after_ms);

	/*
	 * A copy with units that the new writer lacked (agent_damage.c) is never updated again. So it is
	 * stray without a timeout, as soon as the map no longer lists it and we hear the writer.
	 */
	holding->is_stray |= holding->has_surplus && holding->useful_ms < roster->now_ms;
	return holding->is_stray && entry->epoch > replica_get_epoch(holding->replica);
}

void
agent_tend_journals(Agent *agent)
{
	for (unsigned i = agent->holdings->len; agent->map != NULL && i-- > 0;) {
		Holding          *holding = agent->holdings->pdata[i];
		const MapJournal *entry = agent_find_entry(agent, holding->journal);

		holding->has_surplus = agent_has_surplus(agent, holding);
		if (holding->writer != NULL) {
			tend_writer(agent, holding, entry);
		} else if (tend_copy(agent, holding, entry) &&
		           !replica_is_syncing(holding->replica)) {
			uint64_t id = holding->journal;
			bool     is_needed = holding->is_only ||
			                 map_is_overruled(agent->map, id, agent->self.disk);

			if (holding->has_surplus)
				agent_report_surplus(agent, holding);
			/* With `sync: 1s`, a surplus may be acknowledged without any proof. */
			if ((is_needed || holding->has_surplus) && agent->ops->note_journal != NULL)
				agent->ops->note_journal(id, !is_needed && !agent->disk_lags);
			agent->ops->discard(agent->data, id, is_needed || holding->has_surplus);
			g_hash_table_remove(agent->by_journal, &holding->journal);
			g_ptr_array_remove_index(agent->holdings, i);
		}
	}
}

/* ---- events ---- */

/*
 * Returns whether the saved map names this process, which proves that the map was made after this
 * process started. An older map may still name a writer that has been replaced.
 */
static bool
has_recent_map(const Agent *agent)
{
	const MapMember *own = map_find_disk(agent->map, agent->self.disk);

	return own != NULL && own->process == agent->self.process;
}

bool
agent_take_part(Agent *agent, uint64_t process, Reader *in)
{
	StreamPart part;

	if (!stream_take_part(in, &part))
		return false;

	const MapJournal *entry = agent_find_entry(agent, part.journal);
	Holding          *holding = find_holding(agent, part.journal);

	if (entry == NULL || (holding == NULL && process != entry->writer))
		return true;
	if (map_copies_has(&entry->in_sync, agent->self.disk) && !has_recent_map(agent))
		return true;
	if (map_find_skipped(agent->map, part.journal, agent->self.disk) != NULL)
		return true;
	if (holding == NULL)
		holding = add_holding(agent, part.journal, false, 0);
	replica_receive(holding->replica, entry, process, &part, agent->roster.now_ms);
	return true;
}

bool
agent_take_receipt(Agent *agent, uint64_t process, Reader *in)
{
	StreamReceipt receipt;

	if (!stream_take_receipt(in, &receipt))
		return false;

	const Holding *holding = find_holding(agent, receipt.journal);

	if (holding != NULL && holding->writer != NULL)
		writer_receive(holding->writer, process, &receipt, agent->roster.now_ms);
	return true;
}

void
agent_continue(Agent *agent, uint64_t process)
{
	for (unsigned i = 0; i < agent->holdings->len; i++) {
		const Holding *holding = agent->holdings->pdata[i];

		if (holding->writer != NULL)
			writer_continue(holding->writer, process);
	}
}

void
agent_synced(Agent *agent, uint64_t journal, int64_t now_ms)
{
	const Holding *holding = find_holding(agent, journal);

	g_assert(holding != NULL);
	roster_set_time(&agent->roster, now_ms);
	replica_synced(holding->replica, agent_find_entry(agent, journal));
}

void
agent_sync_failed(Agent *agent, uint64_t journal)
{
	const Holding *holding = find_holding(agent, journal);

	g_assert(holding != NULL);
	replica_fail(holding->replica);
}

void
agent_repair_replica(Agent *agent, uint64_t journal)
{
	const Holding *holding = find_holding(agent, journal);

	if (holding != NULL && holding->writer != NULL)
		agent->ops->snapshot(agent->data, journal);
	else if (holding != NULL)
		replica_request_renewal(holding->replica, agent_find_entry(agent, journal));
}

static Writer *
find_writer(const Agent *agent, uint64_t journal)
{
	const Holding *holding = find_holding(agent, journal);

	return holding != NULL ? holding->writer : NULL;
}

void
agent_renew(Agent *agent, uint64_t journal)
{
	Holding *holding = find_holding(agent, journal);

	if (holding != NULL && holding->writer != NULL)
		writer_renew(holding->writer, agent->roster.now_ms);
}

uint64_t
agent_get_lag(const Agent *agent, uint64_t journal)
{
	const Writer *writer = find_writer(agent, journal);

	return writer != NULL ? writer_get_lag(writer, agent->roster.now_ms) : 0;
}

unsigned
agent_count_replicas(const Agent *agent, uint64_t journal)
{
	const Writer *writer = find_writer(agent, journal);

	return writer != NULL ? writer_count_following(writer, agent->roster.now_ms) : 0;
}

unsigned
agent_count_listed(const Agent *agent, uint64_t journal)
{
	const MapJournal *entry =
		agent->latest != NULL ? map_find_journal(agent->latest, journal) : NULL;

	return entry != NULL && map_copies_has(&entry->in_sync, agent->self.disk) ? entry->in_sync.n
	                                                                          : 0;
}

bool
agent_end_stream(Agent *agent, uint64_t journal)
{
	const Holding *holding = find_holding(agent, journal);

	return holding != NULL && replica_end_stream(holding->replica);
}

bool
agent_adopt(Agent *agent, uint64_t journal, const char *origin)
{
	g_assert(agent->adopted.id == 0);
	if (is_arriving(agent, journal) || find_holding(agent, journal) != NULL)
		return false;
	g_free(agent->adopted.origin);
	agent->adopted = (MapJournal){.id = journal, .origin = g_strdup(origin)};
	agent->has_adopted = false;
	add_holding(agent, journal, true, 0);
	return true;
}

bool
agent_is_adopting(const Agent *agent)
{
	return agent->adopted.id != 0;
}

bool
agent_has_adopted(const Agent *agent)
{
	return agent->has_adopted;
}

void
agent_append(Agent *agent, uint64_t journal, VmqBytes units, uint64_t end, int64_t now_ms)
{
	Holding *holding = find_holding(agent, journal);

	if (holding == NULL || holding->writer == NULL)
		return;
	holding->load = LOAD_DONE;
	writer_append(holding->writer, units, end, now_ms);
}

void
agent_drained(Agent *agent, uint64_t journal)
{
	Holding *holding = find_holding(agent, journal);

	if (holding == NULL || holding->writer == NULL)
		return;
	g_assert(holding->state == MAP_DRAINING);
	holding->is_empty = true;
}

uint64_t
agent_get_journal(const Agent *agent)
{
	for (unsigned i = 0; i < agent->holdings->len; i++) {
		const Holding *holding = agent->holdings->pdata[i];

		if (holding->writer != NULL && holding->state == MAP_ACTIVE)
			return holding->journal;
	}
	return 0;
}
