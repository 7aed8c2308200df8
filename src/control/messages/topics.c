/* SPDX-License-Identifier: Apache-2.0 */
/*
 * topics.c - the command topics: the tree of retained messages, one page of one branch at a time
 *
 * A cursor finds all messages below the branch. Those of one child come one after the other, so they
 * are counted without a table.
 */
#include "control/messages/topics.h"

#include "control/common/answer.h"
#include "control/messages/messages.h"
#include "core/common/core.h"
#include "core/storage/retained.h"

#include <internal/control.h>
#include <vibemq/loop.h>

typedef struct {
	uint64_t n_topics; /* with a retained message: this one, and those below it */
	char     topic[];
} Child;

typedef struct {
	Paging         *paging;      /* of Child */
	RetainedCursor *cursor;      /* NULL: it has found all */
	size_t          prefix_size; /* of the branch and its slash */
	GString        *child;       /* that is being counted */
	uint64_t        n_topics;    /* of it; 0: there is none */
} Walk;

Paging *
topics_paging_new(const VmqRequest *request, VmqAnswer *answer)
{
	const char *branch = vmq_request_get(request, "branch");

	/* The branch "" has the topics that begin with a slash. */
	if (branch == NULL || *branch == '\0' || vmq_topic_is_valid(vmq_bytes(branch)))
		return paging_new(request, answer);
	vmq_answer_error(answer, "\"%s\" is not a topic name", branch);
	return NULL;
}

/* Returns false if an argument is wrong. The answer then has the error. */
static bool
begin_walk(Walk *walk, const VmqRequest *request, VmqAnswer *answer)
{
	const char      *branch = vmq_request_get(request, "branch");
	g_autofree char *filter = branch != NULL ? g_strconcat(branch, "/+/#", NULL) : NULL;

	walk->paging = topics_paging_new(request, answer);
	if (walk->paging == NULL)
		return false;
	walk->cursor = retained_cursor_new(filter, RETAINED_ALL); /* "#" would leave out $SYS */
	walk->prefix_size = branch != NULL ? strlen(branch) + 1 : 0;
	walk->child = g_string_new(NULL);
	return true;
}

static void
end_child(Walk *walk, const char *text)
{
	const GString *name = walk->child;
	uint64_t       n_topics = walk->n_topics;

	walk->n_topics = 0;
	if (n_topics == 0 || !paging_matches(name->str, text))
		return;
	paging_key_text(walk->paging, (VmqBytes){(const uint8_t *) name->str + walk->prefix_size,
	                                         name->len - walk->prefix_size});
	if (!paging_wants(walk->paging))
		return;

	Child *child = g_malloc(sizeof(Child) + name->len + 1);

	child->n_topics = n_topics;
	memcpy(child->topic, name->str, name->len + 1);
	paging_add(walk->paging, child);
}

/* In a search for `text`, each topic is a child by itself. */
static void
count_topic(Walk *walk, VmqBytes topic, const char *text)
{
	const uint8_t *slash =
		memchr(topic.data + walk->prefix_size, '/', topic.size - walk->prefix_size);
	size_t size = slash != NULL && text == NULL ? (size_t) (slash - topic.data) : topic.size;

	if (size != walk->child->len || memcmp(walk->child->str, topic.data, size) != 0) {
		end_child(walk, text);
		g_string_truncate(walk->child, 0);
		g_string_append_len(walk->child, (const char *) topic.data, (gssize) size);
	}
	walk->n_topics++;
}

static void
walk_on(Walk *walk, const char *text)
{
	g_autoptr(GPtrArray) found = g_ptr_array_new_with_free_func((GDestroyNotify) vmq_msg_unref);

	if (retained_cursor_go_on(core.retained, walk->cursor, ANSWER_STEPS, found) == 0) {
		end_child(walk, text);
		g_clear_pointer(&walk->cursor, retained_cursor_free);
	}
	for (unsigned i = 0; i < found->len; i++) {
		const VmqMsg *msg = found->pdata[i];

		if (msg->payload_size > 0 && !msg_is_expired(msg, vmq_now_ms()))
			count_topic(walk, msg_topic(msg), text);
	}
}

static void
put_child(const VmqRequest *request, VmqAnswer *answer, const Child *child)
{
	g_autoptr(GPtrArray) own = retained_collect(core.retained, child->topic, RETAINED_ALL);

	vmq_answer_line(answer, "topic");
	vmq_answer_text(answer, "topic", child->topic);
	vmq_answer_number(answer, "below", (int64_t) (child->n_topics - own->len));
	if (own->len > 0)
		messages_put(request, answer, own->pdata[0], VALUE_PREVIEW_BYTES);
}

static void
clear_walk(void *data)
{
	Walk *walk = data;

	paging_free(walk->paging);
	retained_cursor_free(walk->cursor);
	if (walk->child != NULL)
		g_string_free(walk->child, TRUE);
}

static VmqAnswerState
run_topics(G_GNUC_UNUSED void *unused, const VmqRequest *request, VmqAnswer *answer,
           G_GNUC_UNUSED uint64_t *position)
{
	Walk *walk = vmq_request_get_state(request, sizeof(Walk), clear_walk);

	if (walk->paging == NULL && !begin_walk(walk, request, answer))
		return VMQ_ANSWER_DONE;
	if (walk->cursor != NULL) {
		walk_on(walk, vmq_request_get(request, "text"));
		return VMQ_ANSWER_MORE;
	}
	while (!vmq_answer_is_full(answer)) {
		const Child *child = paging_next(walk->paging);

		if (child == NULL) {
			paging_put_total(walk->paging, answer);
			return VMQ_ANSWER_DONE;
		}
		put_child(request, answer, child);
		paging_put_key(walk->paging, answer);
	}
	return VMQ_ANSWER_MORE;
}

static const VmqArgument arguments[] = {TOPICS_ARGUMENTS, {.name = NULL}};

const VmqCommand topics_commands[] = {
	{.name = "topics",
         .help = "lists one level of the tree of retained messages",
         .arguments = arguments,
         .flags = VMQ_COMMAND_ONE_NODE,
         .run = run_topics},
	{.name = NULL},
};
