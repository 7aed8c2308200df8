/* SPDX-License-Identifier: Apache-2.0 */
/* adoption.c - handles the journals that stand-ins wrote before the cluster had a map */
#include "failover/adoption.h"

#include "failover/identity.h"
#include "failover/recall.h"

#include <vibemq/log.h>

#define AGAIN_MS 10000

#define PART_BYTES ((size_t) 128 * 1024)

/* How long we postpone adopting a journal if its node began to fetch it, but lost its link. */
#define LENT_MS 60000

typedef enum {
	RECALL_NONE,
	RECALL_ASKING,
	RECALL_SAVING, /* We run from the fetched journal; the map lists no replica of it yet. */
	RECALL_ENDING,
} RecallState;

typedef struct {
	RecallState          state;
	const Introductions *introductions;
	uint64_t             own_version;
	/* The IDs of the processes that have replied, and of those that offered us our journal. */
	GArray              *answered, *lenders;
	int64_t              due_ms; /* deadline for answers; 0: the next check sets it */

	/* These describe the newest copy of this node's journal that another node has offered. */
	VmqJournalCopy *copy;
	uint64_t        source, version, received, size;
} Recall;

typedef enum { ORPHAN_FOUND, ORPHAN_WRITING, ORPHAN_PROPOSED } OrphanState;

typedef struct {
	char       *name;
	GBytes     *units;
	OrphanState state;
	uint64_t    journal; /* the journal's ID in the map; 0 until write_replica() chooses it */
	uint64_t    version;
	uint64_t    borrower; /* the process of node `name` while it fetches the journal; else 0 */
	int64_t     lent_ms;  /* when the borrower last had a link to this node */
} Orphan;

struct Adoption {
	Cluster  *cluster;
	Keeper   *keeper;
	Agent    *agent;
	Contacts *contacts;
	GQueue    orphans; /* the dead nodes' journals; only the head is being adopted */
	int64_t   again_ms;
	Recall    recall;
};

static void
free_orphan(void *data)
{
	Orphan *orphan = data;

	g_free(orphan->name);
	g_bytes_unref(orphan->units);
	g_free(orphan);
}

static void
set_state(Orphan *orphan, OrphanState next)
{
	g_assert(next == ORPHAN_FOUND || next == orphan->state + 1);
	orphan->state = next;
}

/* ---- adopting ---- */

static void
on_written(void *data, uint64_t journal, bool has_failed)
{
	Adoption *adoption = data;
	Orphan   *orphan = g_queue_peek_head(&adoption->orphans);

	if (!has_failed && agent_adopt(adoption->agent, journal, orphan->name)) {
		set_state(orphan, ORPHAN_PROPOSED);
		return;
	}
	set_state(orphan, ORPHAN_FOUND);
	adoption->again_ms = vmq_now_ms() + AGAIN_MS;
}

/*
 * Stores the dead node's journal as a local replica, and chooses its ID. That is normally a hash of the
 * node's name, so that the journal gets the messages which peers have queued for that name. The ID is
 * random instead if the node is a member again, if the map already has the hash, or if this is a retry.
 */
static void
write_replica(Adoption *adoption, Orphan *orphan)
{
	const Map *map = agent_get_map(adoption->agent);
	bool       is_free = orphan->journal == 0 && map_find_name(map, orphan->name) == NULL;

	orphan->journal = identity_of_mapless_journal(orphan->name);
	if (!is_free || map_find_journal(map, orphan->journal) != NULL)
		orphan->journal = identity_draw();
	set_state(orphan, ORPHAN_WRITING);
	keeper_begin(adoption->keeper, orphan->journal);
	keeper_add(adoption->keeper, orphan->journal, wire_view(orphan->units));
	keeper_replace(adoption->keeper, orphan->journal);
	keeper_sync(adoption->keeper, orphan->journal, on_written, adoption);
}

/* Returns whether the dead node is back, and is fetching this journal or may soon ask for it. */
static bool
is_wanted(const Adoption *adoption, Orphan *orphan)
{
	const Gossip *gossip = adoption->cluster->gossip;
	const Node   *node = gossip_newest(gossip, orphan->name);

	if (orphan->borrower == 0)
		return node != NULL && node->received_ms != 0 &&
		       vmq_now_ms() - node->received_ms < AGAIN_MS &&
		       link_caps_have(node_get(node, "x.caps"), GOSSIP_RESTORING);
	if (contacts_get_address(adoption->contacts, orphan->borrower) != NULL)
		orphan->lent_ms = vmq_now_ms();
	return vmq_now_ms() - orphan->lent_ms < LENT_MS;
}

static void
adopt_first(Adoption *adoption)
{
	Orphan *orphan = g_queue_peek_head(&adoption->orphans);

	if (orphan == NULL || !adoption->cluster->is_ready || vmq_now_ms() < adoption->again_ms)
		return;
	if (orphan->state == ORPHAN_FOUND && is_wanted(adoption, orphan))
		g_queue_push_tail(&adoption->orphans, g_queue_pop_head(&adoption->orphans));
	else if (orphan->state == ORPHAN_FOUND)
		write_replica(adoption, orphan);
	if (orphan->state != ORPHAN_PROPOSED || agent_is_adopting(adoption->agent))
		return;
	if (!agent_has_adopted(adoption->agent)) {
		set_state(orphan, ORPHAN_FOUND);
		return;
	}
	vmq_info("cluster",
	         "the journal that a stand-in had written for %s is in the map, and drains",
	         orphan->name);
	vmq_journal_remove_other(adoption->cluster->host, orphan->name);
	free_orphan(g_queue_pop_head(&adoption->orphans));
}

/* ---- giving a journal back to its node ---- */

static bool
send_message(const Adoption *adoption, uint64_t process, RecallMessage message)
{
	g_autoptr(GByteArray) out = g_byte_array_new();
	bool is_bulk = message.bytes.size > 0;

	if (message.type != RECALL_PART)
		message.bytes = vmq_bytes(adoption->cluster->node_id);
	recall_encode(out, &message);
	return contacts_send(adoption->contacts, process, wire_view_array(out), is_bulk);
}

/* Returns the journal of node `name`, or NULL if we have none or have begun to adopt it. */
static Orphan *
find_orphan(const Adoption *adoption, VmqBytes name)
{
	for (const GList *link = adoption->orphans.head; link != NULL; link = link->next) {
		Orphan *orphan = link->data;

		if (orphan->state == ORPHAN_FOUND && strlen(orphan->name) == name.size &&
		    memcmp(orphan->name, name.data, name.size) == 0)
			return orphan;
	}
	return NULL;
}

static void
lend(const Adoption *adoption, uint64_t process, const RecallMessage *ask)
{
	Orphan       *orphan = find_orphan(adoption, ask->bytes);
	VmqBytes      units = wire_view(orphan != NULL ? orphan->units : NULL);
	RecallMessage part = {.type = RECALL_PART};

	if (orphan != NULL && orphan->version > ask->version && ask->offset < units.size) {
		orphan->borrower = process;
		orphan->lent_ms = vmq_now_ms();
		part.version = orphan->version;
		part.offset = ask->offset;
		part.size = units.size;
		part.bytes = (VmqBytes){units.data + ask->offset,
		                        MIN(units.size - ask->offset, PART_BYTES)};
	}
	send_message(adoption, process, part);
}

static void
end_recall(Adoption *adoption, uint64_t process, const RecallMessage *end)
{
	Orphan *orphan = find_orphan(adoption, end->bytes);

	if (orphan == NULL || orphan->borrower != process)
		return;
	orphan->borrower = 0;
	if (orphan->version > end->version)
		return;
	vmq_info("cluster", "%s has the journal that a stand-in had written for it", orphan->name);
	vmq_journal_remove_other(adoption->cluster->host, orphan->name);
	g_queue_remove(&adoption->orphans, orphan);
	free_orphan(orphan);
}

/* ---- recalling the journal of this node ---- */

static void
set_recall_state(Recall *recall, RecallState next)
{
	g_assert(next == RECALL_NONE ? recall->state == RECALL_ENDING : next > recall->state);
	recall->state = next;
}

static bool
has_process(const GArray *processes, uint64_t process)
{
	for (guint i = 0; i < processes->len; i++)
		if (g_array_index(processes, uint64_t, i) == process)
			return true;
	return false;
}

static void
ask_for(const Adoption *adoption, uint64_t process, uint64_t offset)
{
	send_message(adoption, process,
	             (RecallMessage){RECALL_ASK, adoption->recall.own_version, offset});
}

static void
take_part(Adoption *adoption, uint64_t process, const RecallMessage *part)
{
	Recall *recall = &adoption->recall;

	if (part->version != 0 && !has_process(recall->lenders, process))
		g_array_append_val(recall->lenders, process);
	if (recall->state == RECALL_NONE)
		set_recall_state(recall, RECALL_ENDING);
	if (recall->state != RECALL_ASKING)
		return;
	if (!has_process(recall->answered, process))
		g_array_append_val(recall->answered, process);
	if (part->version > MAX(recall->version, recall->own_version)) {
		g_clear_pointer(&recall->copy, vmq_journal_copy_free);
		recall->copy = vmq_journal_copy_new();
		recall->source = process;
		recall->version = part->version;
		recall->size = part->size;
		recall->received = 0;
	}
	if (recall->copy == NULL || process != recall->source || part->bytes.size == 0 ||
	    part->offset != recall->received)
		return;
	recall->received += part->bytes.size;
	recall->due_ms = 0;
	if (!vmq_journal_copy_add(recall->copy, part->bytes))
		g_clear_pointer(&recall->copy, vmq_journal_copy_free);
	else if (recall->received < recall->size)
		ask_for(adoption, process, recall->received);
}

/* Returns whether any node still owes an answer or data. If `asks`, repeats the requests. */
static bool
lacks_answers(const Adoption *adoption, bool asks)
{
	const Recall *recall = &adoption->recall;
	g_autoptr(GArray) processes = g_array_new(FALSE, FALSE, sizeof(uint64_t));
	bool is_missing = !introductions_list(recall->introductions, processes);

	for (guint i = 0; i < processes->len; i++) {
		uint64_t process = g_array_index(processes, uint64_t, i);
		bool     is_sending = process == recall->source && recall->copy != NULL &&
		                  recall->received < recall->size;

		if (!is_sending && has_process(recall->answered, process))
			continue;
		is_missing = true;
		if (asks)
			ask_for(adoption, process, is_sending ? recall->received : 0);
	}
	return is_missing;
}

void
adoption_recall(Adoption *adoption, const Introductions *introductions, uint64_t version)
{
	set_recall_state(&adoption->recall, RECALL_ASKING);
	adoption->recall.introductions = introductions;
	adoption->recall.own_version = version;
}

bool
adoption_lets_start(Adoption *adoption, OwnJournal *own)
{
	Recall    *recall = &adoption->recall;
	const Map *map = agent_get_map(adoption->agent);

	if (recall->state != RECALL_ASKING || own_journal_get_state(own) != OWN_OPENED ||
	    map == NULL || map_find_journal(map, own_journal_get_id(own)) == NULL)
		return true;
	if (recall->due_ms == 0)
		recall->due_ms = vmq_now_ms() + adoption->cluster->join_timeout_ms;
	if (vmq_now_ms() < recall->due_ms && lacks_answers(adoption, false))
		return false;

	VmqJournalCopy *copy = g_steal_pointer(&recall->copy);

	if (copy != NULL && recall->received == recall->size &&
	    vmq_journal_copy_is_complete(copy) && own_journal_start_from(own, copy)) {
		vmq_info("cluster",
		         "this node goes on with the journal that a stand-in has written for it");
		set_recall_state(recall, RECALL_SAVING);
		return true;
	}
	g_clear_pointer(&copy, vmq_journal_copy_free);
	recall->version = 0;
	set_recall_state(recall, RECALL_ENDING);
	return true;
}

/*
 * Repeats unanswered requests for our journal. When the recall is over, sends RECALL_END to each node that
 * offered a copy. If we have started from one of these copies, the nodes then delete theirs. So we first wait
 * until the map lists a replica of our journal, which proves that the journal is fully written.
 */
static void
tend_recall(Adoption *adoption)
{
	Recall *recall = &adoption->recall;

	if (recall->state == RECALL_ASKING)
		lacks_answers(adoption, true);
	if (recall->state == RECALL_SAVING &&
	    agent_count_listed(adoption->agent, agent_get_journal(adoption->agent)) > 1)
		set_recall_state(recall, RECALL_ENDING);
	if (recall->state != RECALL_ENDING)
		return;
	for (guint i = recall->lenders->len; i-- > 0;)
		if (send_message(adoption, g_array_index(recall->lenders, uint64_t, i),
		                 (RecallMessage){RECALL_END, recall->version}))
			g_array_remove_index(recall->lenders, i);
	if (recall->lenders->len == 0)
		set_recall_state(recall, RECALL_NONE);
}

/* ---- events ---- */

bool
adoption_receive(Adoption *adoption, uint64_t process, VmqBytes bytes)
{
	RecallMessage message;

	if (!recall_decode(bytes, &message))
		return false;
	if (message.type == RECALL_ASK)
		lend(adoption, process, &message);
	else if (message.type == RECALL_PART)
		take_part(adoption, process, &message);
	else if (message.type == RECALL_END)
		end_recall(adoption, process, &message);
	return true;
}

void
adoption_tend(Adoption *adoption, bool may_adopt)
{
	tend_recall(adoption);
	if (may_adopt)
		adopt_first(adoption);
}

/* ---- start and end ---- */

static void
on_found(const char *node, VmqJournalCopy *copy, void *orphans)
{
	if (vmq_journal_copy_is_complete(copy) && wire_is_name(vmq_bytes(node), MAP_MAX_NAME)) {
		Orphan orphan = {g_strdup(node), .version = vmq_journal_copy_get_version(copy)};

		orphan.units = vmq_journal_copy_pack(copy);
		g_queue_push_tail(orphans, g_memdup2(&orphan, sizeof(orphan)));
	} else {
		vmq_warn("cluster",
		         "the journal that a stand-in has begun for %s is not complete, and is not "
		         "used: its folder can be removed",
		         node);
	}
	vmq_journal_copy_free(copy);
}

Adoption *
adoption_new(Cluster *cluster, Keeper *keeper, Agent *agent, Contacts *contacts)
{
	Adoption adoption = {cluster, keeper, agent, contacts, G_QUEUE_INIT};

	adoption.recall.answered = g_array_new(FALSE, FALSE, sizeof(uint64_t));
	adoption.recall.lenders = g_array_new(FALSE, FALSE, sizeof(uint64_t));
	vmq_journal_read_others(cluster->host, NULL, on_found, &adoption.orphans);
	return g_memdup2(&adoption, sizeof(adoption));
}

void
adoption_free(Adoption *adoption)
{
	if (adoption == NULL)
		return;
	g_queue_clear_full(&adoption->orphans, free_orphan);
	g_clear_pointer(&adoption->recall.copy, vmq_journal_copy_free);
	g_array_unref(adoption->recall.answered);
	g_array_unref(adoption->recall.lenders);
	g_free(adoption);
}
