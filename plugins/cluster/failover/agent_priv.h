/* SPDX-License-Identifier: Apache-2.0 */
/* agent_priv.h - what the files of the agent share */
#pragma once

#include "failover/agent.h"
#include "failover/plan.h"
#include "failover/standing.h"
#include "store/builtin.h"

struct Agent {
	const AgentOps *ops;
	void           *data;
	Viewpoint       self;
	Roster          roster; /* it also has the time */
	WriterConfig    writer_config;
	ReplicaHost     replica_host;
	GPtrArray      *holdings;
	GHashTable     *by_journal; /* the same */
	GByteArray     *out; /* the message that is being sent */
	int64_t         started_ms, greeted_ms;
	uint64_t        started_wall_ms;
	bool            may_be_renamed, disk_lags;
	bool            is_settled; /* it has had ack_timeout to hear the others */

	/* What is saved, with the name, the disk, and the vote in the built-in store. */
	Map       *latest;
	uint64_t   adding_in; /* the last version for which it has proposed to list another copy */
	MapJournal carried;   /* its journal while that is in no map of this cluster; id 0: none */

	MapJournal adopted; /* see agent_adopt(); it is not saved. id 0: none */
	bool       has_adopted;

	/* Changes of that are counted, and the outbox waits for them. */
	uint64_t n_changes, n_saving, n_saved;
	int64_t  saving_ms;
	int64_t  save_takes_ms; /* a moving average */
	Map     *saving;
	Map     *map; /* the saved one, on which the agent acts */
	uint64_t alike_version; /* see agent_get_peers_version(); it may be below that of `map` */
	GQueue   outbox;

	Store   *store;
	Builtin *builtin;
	char    *store_problem; /* NULL: none */
	int64_t  read_ms, swap_ms; /* when the store is asked next */
	bool     is_store_behind, is_store_empty;
	unsigned n_swaps;          /* since the last new map */
	int64_t  asking_ms;        /* when the first of these was made */
	uint64_t fresh_id;
	GArray  *removed, *forced; /* see PlanInput */
	uint64_t foreign;          /* the last other cluster that was reported */

	GArray  *seeds; /* of AgentSeed, with addresses of its own */
	int64_t  join_timeout_ms;
	Founding founding, logged_founding;
	bool     are_seeds_resolved, must_found;

	Standing    standing;
	Speed       speed;
	bool        is_disk_hung;
	bool        has_segments;
	GHashTable *failovers; /* that are under way, by journal: see agent_log.c */

	bool       gives_way;   /* see plan.h */
	bool       has_applied; /* see agent.h */
	bool       is_stop_prepared; /* see agent.h */
	AgentPhase phase;
	AgentHold  hold, logged_hold;
	int64_t    stop_within_ms; /* of agent_stop(); 0: that was not called */
	int64_t    leave_ms;   /* until then a node that stops only listens for others that do */
	int64_t    flowing_ms; /* when the hold was last HOLD_NONE */
	uint64_t   obstacle;   /* the disk for which acknowledgements wait */
};

/* agent_state.c: saving, and what waits for it */
bool agent_restore(Agent *agent, GBytes *state, GError **error);
void agent_post(Agent *agent, uint64_t process, VmqBytes vote);
void agent_post_swap(Agent *agent, const Map *next);
void agent_flush(Agent *agent);
void agent_compare_maps(Agent *agent); /* after `latest` or `map` has changed */

/* An operator's word is about a member that is away, not about one that answers again or joins later. */
void agent_forget_removals(Agent *agent);
void agent_clear_outbox(Agent *agent);

/* agent_store.c: learning and proposing maps */
void agent_open_store(Agent *agent, Store *store);
void agent_ask_store(Agent *agent);
void agent_greet(Agent *agent, uint64_t process); /* 0: all */
bool agent_take_hello(Agent *agent, uint64_t process, Reader *in);
bool agent_take_map(Agent *agent, Reader *in);
void agent_send_to_all(Agent *agent, VmqBytes message);

/* agent_journals.c: writers and replicas */
void agent_init_journals(Agent *agent, const AgentSetup *setup);
void agent_follow_map(Agent *agent);
void agent_tend_journals(Agent *agent);
bool agent_take_part(Agent *agent, uint64_t process, Reader *in);
bool agent_take_receipt(Agent *agent, uint64_t process, Reader *in);
bool agent_has_orphan(const Agent *agent);

/* agent_compare.c: a disk may have gone back in time */
void agent_put_extents(const Agent *agent, GByteArray *out);
bool agent_compare(Agent *agent, const MapJournal *entry, Holding *holding); /* true: open it */
void agent_answer_writers(Agent *agent, const Map *old);

/* A journal that is being compared; NULL: none. */
const Holding *agent_find_compared(const Agent *agent);

/* agent_log.c */
void agent_log(const Agent *agent, AgentLevel level, const char *format, ...) G_GNUC_PRINTF(3, 4);
const char *agent_name_disk(const Map *map, uint64_t disk);
void agent_log_changes(const Agent *agent, const Map *old, const Map *map);

/* agent_status.c: the phase, the hold and slow disks */
void agent_update_status(Agent *agent);
bool agent_hears_most_voters(const Agent *agent, uint64_t saved_version);
bool agent_needs_slow_voter(const Agent *agent); /* for a majority of those that are heard */
