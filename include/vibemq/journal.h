/* SPDX-License-Identifier: Apache-2.0 */
/*
 * journal.h - keep the journal of the broker, so that a restart loses nothing
 *
 * The broker describes every change that has to survive a restart in its journal: retained
 * messages, sessions, their subscriptions and messages. A plugin can keep the journal, for example
 * on a disk. It never looks into the units of which the journal consists.
 *
 * In init(), the plugin passes all units that it has kept to vmq_journal_replay(), and then calls
 * vmq_journal_open(). In exit() it gets no more calls.
 */
#pragma once

#include <vibemq/broker.h>
#include <vibemq/loop.h>

G_BEGIN_DECLS

/* What a follower has: the live data of another node's journal. See below. */
typedef struct VmqJournalCopy VmqJournalCopy;

/* Takes over `copy`. */
typedef void (*VmqJournalOtherFunc)(const char *node, VmqJournalCopy *copy, void *data);

/*
 * All functions but the last two are called on one thread, which is not a worker and may block. All
 * but commit() may be NULL; without rounds the journal grows for ever.
 */
typedef struct {
	/*
	 * Returns when the units are safe, or the first ones: it sets `n` to their number. They
	 * must come back in this order, and after a crash each of them whole or not at all. If the
	 * number is 0, because there is no space now, it is called again a second later, and
	 * meanwhile the broker refuses what it would have to keep. If it returns false,
	 * the broker ends at once, because it could not
	 * keep its promises any more. The plugin has logged the reason of both.
	 */
	bool (*commit)(void *store, const VmqBytes *units, size_t *n);

	/*
	 * The journal grows until old units are removed. When round_is_due() returns true, the
	 * broker calls round_begin(), and then writes everything again that it still needs. After
	 * round_end() nothing is needed that was committed before round_begin().
	 */
	bool (*round_is_due)(void *store);
	void (*round_begin)(void *store);
	void (*round_end)(void *store);

	/*
	 * Called in vmq_journal_open() if the last round has begun, but not ended: it goes on, and
	 * round_end() follows. So nothing will be needed that was committed before the last unit
	 * for which vmq_journal_begins_round() returns true. NULL: another round begins later.
	 */
	void (*round_resume)(void *store);

	/*
	 * Called in vmq_journal_open(), if it is not NULL. If it returns true, a round has begun, as
	 * after round_begin(), and the broker writes nothing before it. Clients can connect when it has
	 * ended. So the plugin can forget what such a start has written if it is interrupted.
	 */
	bool (*starts_with_round)(void *store);

	/*
	 * For work that commits need not wait for. Called after each commit, and again while it
	 * returns true and there is nothing to commit. While the journal is full it is called at
	 * least once a second, as there may be no commits.
	 */
	bool (*maintain)(void *store);

	/*
	 * See vmq_journal_read_others() and vmq_journal_remove_other(). The plugin keeps these journals
	 * beside that of this node.
	 */
	void (*read_others)(void *store, const char *node, VmqJournalOtherFunc func, void *data);
	void (*remove_other)(void *store, const char *node);
} VmqJournalOps;

/*
 * Takes a unit that was committed before the broker was started, in the order of the commits. False
 * if it was written by a later version of the broker, or is not a unit at all.
 *
 * Threads: control, in init().
 */
VMQ_EXPORT bool vmq_journal_replay(VmqHost *host, VmqBytes unit);

/*
 * After the last unit: how many bytes a round would write now, roughly. Those in units of more than
 * `large` bytes count twice.
 *
 * Threads: control, in init().
 */
VMQ_EXPORT uint64_t vmq_journal_count_needed(VmqHost *host, uint64_t large);

/*
 * To be called after the last unit if some that had been committed could not be read. If it returns
 * true, the plugin passes all units once more: otherwise more would be lost than these.
 *
 * Threads: control, in init().
 */
VMQ_EXPORT bool vmq_journal_replay_again(VmqHost *host);

/* Whether a round begins, or ends, with this unit. No unit does both. Threads: any. */
VMQ_EXPORT bool vmq_journal_begins_round(VmqBytes unit);
VMQ_EXPORT bool vmq_journal_ends_round(VmqBytes unit);

/* Whether nothing before this unit counts, so that it does not matter if some is lost. Threads: any. */
VMQ_EXPORT bool vmq_journal_begins_anew(VmqBytes unit);

/*
 * From now on, everything is written to this journal. `interval_ms` is the time between two
 * commits. If it is 0, the next commit begins when the last one has ended, and clients get their
 * acknowledgements when what they say is safe. Otherwise acknowledgements wait only for a follower
 * (see below), and a crash loses what was written in this time.
 *
 * There can be one journal. If there is one already, the function returns false.
 *
 * Threads: control, in init().    Memory: `ops` must stay valid.
 */
VMQ_EXPORT bool vmq_journal_open(VmqHost *host, const VmqJournalOps *ops, void *store,
                                 unsigned interval_ms);

/*
 * While the journal is full, the broker refuses messages and subscriptions that would have to be
 * written. Clients can still receive and acknowledge messages, which makes the next round smaller.
 * So there must be room for another round and some more.
 *
 * Threads: that of VmqJournalOps, and control in init().
 */
VMQ_EXPORT void vmq_journal_set_full(VmqHost *host, bool is_full);
VMQ_EXPORT bool vmq_journal_is_full(void); /* any thread */

/*
 * So many bytes could still be committed until the journal is full. A retained message with QoS 0 that
 * does not fit behind those that wait stays in memory, and is written later. Other messages may take
 * `n_reserve` more, and are refused beyond that. Without this call there is no such limit.
 *
 * Threads: that of VmqJournalOps, and control in init().
 */
VMQ_EXPORT void vmq_journal_set_room(VmqHost *host, uint64_t n_bytes, uint64_t n_reserve);

/*
 * With so much room the broker would write less: a retained message with QoS 0 waits for one that
 * replaces it only while it is sure to fit. `maintain` is called when the value has grown.
 *
 * Threads: that of VmqJournalOps.
 */
VMQ_EXPORT uint64_t vmq_journal_get_wanted_room(VmqHost *host);

/* Whether a message of this size with QoS 1 or 2 would fit now. Threads: any worker. */
VMQ_EXPORT bool vmq_journal_has_room(uint64_t n_bytes);

/*
 * If that room is not enough, any worker calls `func` with the store of vmq_journal_open(). It returns
 * for how many more bytes the plugin could get room now: others may take the free space of a disk at any time.
 *
 * Threads: control, in init().
 */
VMQ_EXPORT void vmq_journal_set_more_room(VmqHost *host, uint64_t (*func)(void *store));

/*
 * How many bytes the broker has written again in rounds since it was started. What it writes besides
 * is new.
 *
 * Threads: that of VmqJournalOps.
 */
VMQ_EXPORT uint64_t vmq_journal_copied(VmqHost *host);

/*
 * The format of units has a version: the highest one that this broker reads, and the one that it
 * writes, also for sessions that move. Send units only to a broker that reads their format.
 *
 * Threads: any.
 */
VMQ_EXPORT unsigned vmq_journal_format_read(void);
VMQ_EXPORT unsigned vmq_journal_format_written(void);

/*
 * Whether there is a journal: from on_started on, this does not change. Threads: control.
 */
VMQ_EXPORT bool vmq_journal_exists(void);

/*
 * For plugins that acknowledge messages to others, who then forget them. The mark stands for
 * everything that this worker has written so far, for example in vmq_publish(). Until all of it is
 * safe, vmq_journal_is_safe() returns false on the same worker. It always returns true if there is
 * no journal. If acknowledgements do not wait for the journal, it returns false only for what has
 * come since the journal was closed, when the broker ends.
 *
 * Threads: any worker.
 */
VMQ_EXPORT uint64_t vmq_journal_mark(void);
VMQ_EXPORT bool     vmq_journal_is_safe(uint64_t mark);

/*
 * Whether the journal has got both messages, and `first` before `second`, also before a restart. Those
 * of one worker are in the order in which it has published or sent them. Threads: any.
 */
VMQ_EXPORT bool vmq_journal_has_before(const VmqMsg *first, const VmqMsg *second);

/*
 * While a process stands in for a node of a cluster that is dead, it has a journal of its own,
 * which is kept where that of the node is that has started it. This calls func() with the
 * journal of the process for `node`, or of each one if that is NULL. It waits until they have ended.
 * A journal may not be complete.
 *
 * Threads: any; it blocks.
 */
VMQ_EXPORT void vmq_journal_read_others(VmqHost *host, const char *node, VmqJournalOtherFunc func,
                                        void *data);

/*
 * That journal is not needed any more. Does nothing if there is none. Threads: any; it may block.
 */
VMQ_EXPORT void vmq_journal_remove_other(VmqHost *host, const char *node);

/* Calls func(data) on this worker whenever more of what it has written is safe. */
typedef struct VmqJournalWatch VmqJournalWatch;

VMQ_EXPORT VmqJournalWatch *vmq_journal_watch_new(VmqInvokeFunc func, void *data);
VMQ_EXPORT void             vmq_journal_watch_free(VmqJournalWatch *watch); /* accepts NULL */

/*
 * ---- a follower: another node that has a copy of the journal ----
 *
 * The plugin that has a follower passes the units on to it, besides the one that keeps the journal.
 * Acknowledgements then wait until what they say is safe at both places. If no plugin keeps the
 * journal, it exists only for the follower.
 *
 * Positions in the journal are counted in bytes since the broker was started.
 */
typedef struct {
	/* Some units that follow those of the last call, and the position behind them. Control. */
	void (*take)(void *data, VmqBytes units, uint64_t end);

	/*
	 * The broker starts, and waits until vmq_journal_restore() is called. `version` is that of
	 * its journal, see vmq_journal_copy_get_version(). 0: it is empty, or was filled from a
	 * copy and not finished. Control, after every plugin's init().
	 */
	void (*fetch)(void *data, uint64_t version);
} VmqFollowerOps;

/* In fetch(): calls func() with the name of each sink that the journal has. */
VMQ_EXPORT void vmq_journal_list_sinks(VmqHost *host, void (*func)(const char *name, void *data),
                                       void    *data);

/* There can be one. Threads: control, in init().    Memory: `ops` must stay valid. */
VMQ_EXPORT void vmq_journal_follow(VmqHost *host, const VmqFollowerOps *ops, void *data);

/*
 * From now on take() is called, and the broker writes everything again that it still needs. So the
 * units from here on are a whole copy when vmq_journal_copy_is_complete() says so. Returns the
 * present position.
 */
VMQ_EXPORT uint64_t vmq_journal_follow_begin(VmqHost *host);

/*
 * Asks for one more round, which begins after the present one. Rounds also come by themselves, often
 * enough for a follower that keeps the units as they came.
 */
VMQ_EXPORT void vmq_journal_follow_round(VmqHost *host);

/*
 * A round pauses while the journal is 8 MiB ahead both of this position and of the one that is safe.
 * So a follower that counts only when its copy is complete can say how far it has come until then.
 */
VMQ_EXPORT void vmq_journal_follow_pace(VmqHost *host, uint64_t position);

typedef enum {
	VMQ_FOLLOW_ALONE, /* acknowledgements do not wait for the follower */
	VMQ_FOLLOW_SAFE,  /* they wait until it has what they say */
	VMQ_FOLLOW_HOLD,  /* they wait until this changes */
} VmqFollowMode;

/* The follower has everything up to `end`. */
VMQ_EXPORT void vmq_journal_follow_safe(VmqHost *host, uint64_t end, VmqFollowMode mode);

/* There is no follower any more. `mode` is not VMQ_FOLLOW_SAFE. */
VMQ_EXPORT void vmq_journal_follow_end(VmqHost *host, VmqFollowMode mode);

/*
 * What the follower has: the live data of another node's journal.
 *
 * Threads: one at a time; any number while nobody changes it.
 */
VMQ_EXPORT VmqJournalCopy *vmq_journal_copy_new(void);
VMQ_EXPORT void            vmq_journal_copy_free(VmqJournalCopy *copy); /* accepts NULL */

/* A complete copy of a journal that has nothing any more. It is later than all others. */
VMQ_EXPORT VmqJournalCopy *vmq_journal_copy_new_empty(void);

/* Any part of the units, in their order. False if they are malformed, or of a later version. */
VMQ_EXPORT bool vmq_journal_copy_add(VmqJournalCopy *copy, VmqBytes units);
VMQ_EXPORT bool vmq_journal_copy_is_complete(const VmqJournalCopy *copy);

/* The same for a unit as VmqJournalOps.commit got it. */
VMQ_EXPORT bool vmq_journal_copy_add_unit(VmqJournalCopy *copy, VmqBytes unit);

/* Those of clients. It looks at all of them. */
VMQ_EXPORT unsigned vmq_journal_copy_count_sessions(const VmqJournalCopy *copy);

/* Also those that were moving to another node. `mount` is NULL if the client has none. */
VMQ_EXPORT void vmq_journal_copy_foreach_session(const VmqJournalCopy *copy,
                                                 void (*func)(const char *client_id,
                                                              const char *mount, void *data),
                                                 void *data);

/*
 * If the broker has gone on elsewhere, from a copy, the journal there has a higher version than the one
 * that it had before. A copy has the same as its original, or a lower one. A version is a VmqStamp.
 */
VMQ_EXPORT uint64_t vmq_journal_copy_get_version(const VmqJournalCopy *copy);

/*
 * Units from which vmq_journal_copy_add() makes the same copy elsewhere. Nothing can be added to this
 * one afterwards. It may take seconds: see vmq_offload().
 */
VMQ_EXPORT GBytes *vmq_journal_copy_pack(VmqJournalCopy *copy);

/* The format of those units: see vmq_journal_format_read(). */
VMQ_EXPORT unsigned vmq_journal_copy_get_format(const VmqJournalCopy *copy);

/*
 * Before vmq_journal_restore(): the last unit has come so long ago. Without this call, sessions and
 * messages expire early by as much as the clock of their node was behind that of this one.
 */
VMQ_EXPORT void vmq_journal_copy_set_age(VmqJournalCopy *copy, uint64_t age_ms);

/*
 * Answers VmqFollowerOps.fetch: the broker starts with what the copy has, which it frees. NULL: with
 * what its journal has.
 */
VMQ_EXPORT void vmq_journal_restore(VmqHost *host, VmqJournalCopy *copy);

/*
 * Answers it, too: the broker starts with nothing. The first unit that it writes leaves a journal that
 * is whole and empty.
 */
VMQ_EXPORT void vmq_journal_restore_empty(VmqHost *host);

/*
 * Whether units are safe as soon as the follower has them, so that a crash may cost this node's disk
 * the last ones. Threads: control, from fetch() on.
 */
VMQ_EXPORT bool vmq_journal_disk_lags(VmqHost *host);

/*
 * Makes that disk get all that is safe without a delay, and returns a position for
 * vmq_journal_is_on_disk(). Threads: control, from fetch() on.
 */
VMQ_EXPORT uint64_t vmq_journal_flush(VmqHost *host);
VMQ_EXPORT bool     vmq_journal_is_on_disk(VmqHost *host, uint64_t position);

typedef enum {
	VMQ_JOURNAL_EMPTY, /* it has no session, sink or retained message */
	VMQ_JOURNAL_WHOLE,
	VMQ_JOURNAL_DAMAGED, /* units are lost, or it was being filled from a copy */
} VmqJournalFound;

/* What the journal had when the broker was started. Threads: control, from fetch() on. */
VMQ_EXPORT VmqJournalFound vmq_journal_get_found(VmqHost *host);

/*
 * How far a journal reaches: the name of the last round that has begun in it, and the units from there
 * on, until the broker was started again. Of two copies, the one that is behind has the lower round, or
 * fewer units. All 0: it has no round. What vmq_journal_take_copy() has taken keeps it when it is packed.
 */
typedef struct {
	uint64_t round, n_units;
	bool     has_ended;
} VmqJournalExtent;

/* Counts the next unit. Threads: any. */
VMQ_EXPORT void vmq_journal_extend(VmqJournalExtent *extent, VmqBytes unit);

/* That of the journal when the broker was started. Threads: control, from fetch() on. */
VMQ_EXPORT VmqJournalExtent vmq_journal_get_found_extent(VmqHost *host);

/*
 * Takes what the journal had, for vmq_journal_copy_pack(); never NULL. The disk still has it until
 * fetch() is answered, which then takes a copy or vmq_journal_restore_empty().
 *
 * Threads: control, from fetch() until that is answered.
 */
VMQ_EXPORT VmqJournalCopy *vmq_journal_take_copy(VmqHost *host);

G_END_DECLS
