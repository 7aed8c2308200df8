/* SPDX-License-Identifier: Apache-2.0 */
/*
 * marks.h - which node counts a message for a session that moves
 *
 * A session moves from its old node to a new one. For a while both are sent the messages for it. A
 * *source* is one worker of one node: messages of a source keep their order. Once it knows that the
 * new node wants the messages, each source puts a *mark* between two messages, at the same place on
 * the way to either node.
 *
 *	before the mark		a message counts at the old node, which passes it on to the new one
 *	after the mark		it counts at the new node
 *
 * The old node passes on the mark, too. Until that has arrived, the new node holds what followed the
 * mark, because older messages may still come from the old node.
 *
 * Pure:    no loop, no messages.
 * Owner:   one move, on one node.        Threads: one.
 */
#pragma once

#include <vibemq/types.h>

typedef struct Marks Marks;

/*
 * As `worker`: all of them. A third node sets this mark if the session moves between journals of
 * the map. The end of a node counts as one, too: what comes after it is from a later process.
 */
#define MARKS_ALL 255

/* `free_held` frees what marks_hold() was given. */
Marks *marks_new(GDestroyNotify free_held);
void   marks_free(Marks *marks); /* accepts NULL */

typedef enum {
	MARKS_BEFORE, /* the old node counts the message */
	MARKS_HOLD,   /* the new node counts it, but must not deliver it yet: marks_hold() */
	MARKS_AFTER,  /* the new node counts it */
} MarksPlace;

/* Where the stream of a source is now. On the old node never MARKS_HOLD. */
MarksPlace marks_place(const Marks *marks, const char *node, unsigned worker);

/* The mark of a source has come. False if it had come before: then it means nothing. */
bool marks_set(Marks *marks, const char *node, unsigned worker);

/* ---- on the new node only ---- */

/* Keeps a message that follows the mark. */
void marks_hold(Marks *marks, const char *node, unsigned worker, gpointer message);

/* Those that marks_hold() was given and that are still here. `func` must not call other functions of this file. */
void marks_foreach_held(const Marks *marks, GFunc func, void *data);

/*
 * The old node has passed on the mark of a source, or has no part in its messages. Returns those
 * that were held, in their order, which the caller frees; NULL: none.
 */
GPtrArray *marks_pass(Marks *marks, const char *node, unsigned worker);

/*
 * A node can be started again with another number of workers. So each of its marks also stands for the workers
 * that it does not have then: what these have published is before it, and what they will publish is behind it.
 * The functions are like marks_set() and marks_pass(), and do nothing if `n_workers` is 0.
 */
void       marks_set_rest(Marks *marks, const char *node, unsigned n_workers);
GPtrArray *marks_pass_rest(Marks *marks, const char *node, unsigned n_workers);

/* Whether marks_pass() was called for the source. */
bool marks_has_passed(const Marks *marks, const char *node, unsigned worker);

/*
 * The old node was started again, and does not know its own marks any more. It sets new ones, and passes them
 * on. The first function has to be called in the order of marks_set(), and the second one in that of
 * marks_pass(); it may come first. marks_forget() returns what was held, as marks_pass() does.
 */
GPtrArray *marks_forget(Marks *marks, const char *node);
void       marks_forget_passed(Marks *marks, const char *node);

/*
 * Waits no longer for the old node: nothing is held from now on. Returns everything that was held,
 * as marks_pass() does.
 */
GPtrArray *marks_release(Marks *marks);

/* For the journal: what the marks are, without messages that are held, and back. */
void marks_pack(const Marks *marks, GByteArray *out);
bool marks_unpack(Marks *marks, VmqBytes packed); /* false: it is malformed */

/* The sources of this node must set their marks. `n_workers` 0: it is not known yet. */
void marks_expect(Marks *marks, const char *node, unsigned n_workers);

/*
 * Whether the marks of all sources have come, also by way of the old node. If not, `missing` is a node
 * that lacks one; it may be NULL.
 */
bool marks_are_complete(const Marks *marks, const char **missing);

/* The names of all nodes that lack one. The caller frees the array; the names belong to `marks`. */
GPtrArray *marks_get_missing(const Marks *marks);
