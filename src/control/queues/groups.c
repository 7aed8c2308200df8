/* SPDX-License-Identifier: Apache-2.0 */
/* groups.c - the command groups. Each worker tells its part of a group; whoever asks adds them up. */
#include "control/queues/groups.h"

#include "control/common/answer.h"
#include "core/common/core.h"
#include "route/router.h"
#include "session/dead_letters.h"
#include "session/groups/shares.h"
#include "session/inspect.h"
#include "session/limits/consumer.h"
#include "session/limits/waiting.h"
#include "session/withdraw.h"

#include <internal/control.h>
#include <internal/dead_letters.h>
#include <vibemq/broker.h>
#include <vibemq/hash.h>
#include <vibemq/log.h>
#include <vibemq/loop.h>

/* The steps for a member or a group. So many bytes of a filter, or messages in flight, count as one more. */
#define STEPS_PER_LOOK 2
#define LOOK_BYTES     16
#define LOOK_IN_FLIGHT 16

/* Lines of each type from one worker without --all. Metrics and the console ask again and again. */
#define LINES_MOST 500

typedef struct {
	uint32_t number;
	char    *filter; /* NULL: the group is not shown */
	int64_t  n_members, n_connected, n_sent, n_waiting, waited_s, n_dropped, n_postponed;
	int64_t  n_in_flight;
} Sum;

typedef struct {
	GroupMember member;
	Sum         sum;
	unsigned    n_groups, n_members; /* that were found */
	bool        has_seen_members;

	/* The first worker tells the dead letters of the whole node. NULL on the others. */
	GHashTable *told;       /* the groups that have got a line */
	char       *last_owner; /* of the letters that were looked at last */
} Progress;

static void
put_sum(VmqAnswer *answer, const Sum *sum, GHashTable *told)
{
	if (sum->filter == NULL)
		return;

	GroupStrategy strategy = limits_get_group_strategy(core_limits(), sum->filter);

	vmq_answer_line(answer, "group");
	vmq_answer_text(answer, "group", sum->filter);
	vmq_answer_text(answer, "strategy", group_strategy_names[strategy]);
	vmq_answer_number(answer, "members", sum->n_members);
	vmq_answer_number(answer, "connected", sum->n_connected);
	vmq_answer_number(answer, "sent", sum->n_sent);
	vmq_answer_number(answer, "backlog", sum->n_waiting);
	vmq_answer_number(answer, "oldest_s", sum->waited_s);
	vmq_answer_number(answer, "dropped", sum->n_dropped);
	vmq_answer_number(answer, "postponed", sum->n_postponed);
	vmq_answer_number(answer, "unacknowledged", sum->n_waiting + sum->n_in_flight);
	vmq_answer_number(answer, "dead_letters_waiting",
	                  told != NULL ? (int64_t) vmq_dead_letters_count(sum->filter) : 0);
	if (told != NULL)
		g_hash_table_add(told, g_strdup(sum->filter));
}

static bool
is_wanted(const char *pattern, const char *filter)
{
	g_auto(GStrv) parts = g_strsplit(filter, "/", 3);

	return pattern == NULL || g_pattern_match_simple(pattern, parts[1]) ||
	       g_pattern_match_simple(pattern, filter);
}

/* Returns how many looks that was worth. */
static size_t
add_jobs(Sum *sum, const Session *session)
{
	Unacknowledged jobs = consumer_measure(session, sum->number);

	sum->n_in_flight += jobs.n_in_flight;
	sum->waited_s = MAX(sum->waited_s, jobs.oldest_s);
	return session_inspect(session).n_in_flight / LOOK_IN_FLIGHT;
}

static void
add_member(VmqAnswer *answer, Progress *progress, unsigned most)
{
	SessionInfo info = session_inspect(progress->member.session);
	Sum        *sum = &progress->sum;

	if (progress->member.is_group_queue) {
		sum->n_waiting = info.n_queued;
		sum->n_postponed = MIN(progress->member.n_postponed, info.n_queued);
		sum->n_dropped = (int64_t) info.n_dropped;
		return;
	}
	sum->n_members++;
	sum->n_connected += info.client != NULL;
	sum->n_sent += (int64_t) progress->member.n_sent;
	if (++progress->n_members > most)
		return;
	vmq_answer_line(answer, "group_member");
	vmq_answer_text(answer, "group", sum->filter);
	vmq_answer_text(answer, "client", info.owner.client_id);
	vmq_answer_switch(answer, "connected", info.client != NULL);
	vmq_answer_number(answer, "in_flight", info.n_in_flight);
	vmq_answer_number(answer, "queued", info.n_queued);
	vmq_answer_number(answer, "sent", (int64_t) progress->member.n_sent);
}

/* After a failover, a group's dead letters can be on a node without its members. False: call it again. */
static bool
put_letters(VmqAnswer *answer, Progress *progress, const char *pattern, unsigned most)
{
	while (progress->told != NULL && progress->n_groups <= most) {
		if (vmq_answer_is_full(answer))
			return false;
		vmq_answer_charge(answer, STEPS_PER_LOOK);

		DeadLetterSum letters = dead_letters_sum_next(progress->last_owner);

		if (letters.owner == NULL)
			break;
		g_free(progress->last_owner);
		progress->last_owner = letters.owner;
		if (letters.n > 0 && groups_have(letters.owner) &&
		    is_wanted(pattern, letters.owner) &&
		    !g_hash_table_contains(progress->told, letters.owner) &&
		    ++progress->n_groups <= most)
			put_sum(answer, &(Sum){.filter = letters.owner}, progress->told);
	}
	return true;
}

static void
clear_progress(void *data)
{
	Progress *progress = data;

	g_free(progress->sum.filter);
	g_free(progress->last_owner);
	g_clear_pointer(&progress->told, g_hash_table_unref);
}

static VmqAnswerState
run_groups(G_GNUC_UNUSED void *unused, const VmqRequest *request, VmqAnswer *answer,
           G_GNUC_UNUSED uint64_t *position)
{
	Progress *progress = vmq_request_get_state(request, sizeof(Progress), clear_progress);
	Sum      *sum = &progress->sum;
	unsigned  most = vmq_request_get(request, "all") != NULL ? UINT_MAX : LINES_MOST;

	if (progress->last_owner == NULL)
		progress->last_owner = g_strdup("");
	if (progress->told == NULL && vmq_worker_here() == 0)
		progress->told = g_hash_table_new_full(vmq_str_hash, g_str_equal, g_free, NULL);
	while (progress->n_groups <= most && !progress->has_seen_members) {
		if (vmq_answer_is_full(answer))
			return VMQ_ANSWER_MORE;
		vmq_answer_charge(answer, STEPS_PER_LOOK);
		if (!shares_next(&progress->member))
			break;
		if (progress->member.group != sum->number) {
			put_sum(answer, sum, progress->told);
			g_free(sum->filter);
			*sum = (Sum){.number = progress->member.group};
			sum->filter = router_name_group(core.router, sum->number);
			if (sum->filter == NULL)
				continue;
			vmq_answer_charge(answer, strlen(sum->filter) / LOOK_BYTES);
			if (!is_wanted(vmq_request_get(request, "group"), sum->filter) ||
			    ++progress->n_groups > most)
				g_clear_pointer(&sum->filter, g_free);
		}
		if (sum->filter == NULL)
			continue;
		vmq_answer_charge(answer, add_jobs(sum, progress->member.session));
		add_member(answer, progress, most);
	}
	put_sum(answer, sum, progress->told);
	g_clear_pointer(&sum->filter, g_free);
	progress->has_seen_members = true;
	if (!put_letters(answer, progress, vmq_request_get(request, "group"), most))
		return VMQ_ANSWER_MORE;
	if (progress->n_groups > most || progress->n_members > most)
		answer_warn(
			answer,
			"some groups or members are left out; `vibemqctl groups --all` lists all");
	return VMQ_ANSWER_DONE;
}

/* ---- ending a group ---- */

bool
groups_have(const char *name)
{
	return g_str_has_prefix(name, "$share/") && vmq_filter_is_valid(name) &&
	       router_find_group(core.router, name) != 0;
}

static void
end_queue(const char *name, Session *queue, VmqAnswer *answer)
{
	uint64_t n = waiting_count(queue);

	waiting_purge(queue);
	session_kick(queue, true);
	vmq_info("control",
	         "group=%s: an operator has ended it, with %" G_GUINT64_FORMAT " messages", name,
	         n);
	vmq_answer_line(answer, "group_ended");
	vmq_answer_text(answer, "group", name);
	vmq_answer_number(answer, "purged", (int64_t) n);
}

static void
remove_member(const char *name, Session *member, VmqAnswer *answer)
{
	SessionOwner owner = session_inspect(member).owner;

	session_withdraw_in_flight(member, router_find_group(core.router, name));
	session_drop_filter(member, name);
	vmq_info("control", "client=%s: an operator has unsubscribed it from group=%s",
	         owner.client_id, name);
	vmq_answer_line(answer, "unsubscribed");
	vmq_answer_text(answer, "client", owner.client_id);
	vmq_answer_text(answer, "mount_point", owner.mount);
	vmq_answer_text(answer, "unsubscribed_from", name);
}

/* The queue is subscribed to its group, too. shares_next() lacks members that have lost their rights. */
VmqAnswerState
groups_end(const char *name, VmqAnswer *answer, uint64_t *position)
{
	/* MQTT cannot tell a client that it has lost a subscription. */
	if (groups_have(name) && (router_count_members(core.router, name).n_connected > 0 ||
	                          router_count_connected_elsewhere(core.router, name) > 0)) {
		vmq_answer_error(answer,
		                 "members of this group are connected: stop or ban those "
		                 "that \"groups\" lists, or only empty it with \"queue purge\"");
		return VMQ_ANSWER_DONE;
	}
	for (; !vmq_answer_is_full(answer); vmq_answer_charge(answer, STEPS_PER_LOOK)) {
		Session *session = sessions_next_with_groups(position);

		if (session == NULL)
			return VMQ_ANSWER_DONE;

		SessionInfo info = session_inspect(session);

		if (info.client != NULL || !session_has_filter(session, name))
			continue;
		if (info.is_moving) {
			vmq_answer_error(answer, "the group's queue or a member is moving between "
			                         "nodes, and stays: try again");
			vmq_answer_text(answer, VMQ_ERROR_CODE, VMQ_ERROR_UNAVAILABLE);
			return VMQ_ANSWER_DONE;
		}
		if (info.kind == SESSION_GROUP_QUEUE)
			end_queue(name, session, answer);
		else
			remove_member(name, session, answer);
	}
	return VMQ_ANSWER_MORE;
}

/* ---- the table ---- */

static const VmqArgument arguments[] = {
	{.name = "group",
         .value = "PATTERN",
         .is_first = true,
         .help = "only groups whose name, or $share/NAME/FILTER, is like this"},
	{.name = "all", .help = "also more than 500 groups or members of a worker"},
	{.name = NULL},
};

const VmqCommand groups_commands[] = {
	{.name = "groups",
         .help = "lists the groups of shared subscriptions, their backlogs and members",
         .arguments = arguments,
         .flags = VMQ_COMMAND_EACH_WORKER | VMQ_COMMAND_NEEDS_ALL_NODES,
         .run = run_groups},
	{.name = NULL},
};
