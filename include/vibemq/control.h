/* SPDX-License-Identifier: Apache-2.0 */
/*
 * control.h - commands for operators, and how to run them
 *
 * vibemqctl(1) and the plugins run commands. Plugins can add some of their own. A command answers with
 * lines, each of which is a JSON object: {"type":"client","node":"node1","client":"a"}. There may be
 * millions, so an answer comes in parts, and the next part is made when the last one was taken.
 *
 * Threads: control, unless a function says otherwise.
 */
#pragma once

#include <vibemq/broker.h>
#include <vibemq/types.h>

G_BEGIN_DECLS

/* ---- commands ---- */

/* What a command was asked. */
typedef struct VmqRequest VmqRequest;

/* The value of an argument; NULL: it was not given. A switch has the value "true". */
VMQ_EXPORT const char *vmq_request_get(const VmqRequest *request, const char *argument);

/* The lines of one part. */
typedef struct VmqAnswer VmqAnswer;

/* Begins a line. Its members follow, and no key may come twice. A text that is NULL is left out. */
VMQ_EXPORT void vmq_answer_line(VmqAnswer *answer, const char *type);
VMQ_EXPORT void vmq_answer_text(VmqAnswer *answer, const char *key, const char *value);
VMQ_EXPORT void vmq_answer_bytes(VmqAnswer *answer, const char *key, VmqBytes value);
VMQ_EXPORT void vmq_answer_number(VmqAnswer *answer, const char *key, int64_t value);
VMQ_EXPORT void vmq_answer_switch(VmqAnswer *answer, const char *key, bool value);

/*
 * A line that says why the command cannot do what it was asked. The answer of this node ends with it.
 */
VMQ_EXPORT void vmq_answer_error(VmqAnswer *answer, const char *format, ...) G_GNUC_PRINTF(2, 3);

/*
 * vmq_answer_text(answer, VMQ_ERROR_CODE, ...) may follow an error, to tell programs its kind.
 * Without it, the request was wrong.
 */
#define VMQ_ERROR_CODE        "code"
#define VMQ_ERROR_NOT_FOUND   "not_found"
#define VMQ_ERROR_CONFLICT    "conflict"    /* it exists already, or is in use */
#define VMQ_ERROR_UNAVAILABLE "unavailable" /* the same request may succeed later */

/* Whether the part has enough lines, and the others should be left for the next one. */
VMQ_EXPORT bool vmq_answer_is_full(const VmqAnswer *answer);

typedef enum {
	VMQ_ANSWER_DONE,
	VMQ_ANSWER_MORE,  /* call run() again for the next part */
	VMQ_ANSWER_LATER, /* the same, but there may be nothing new for a while */
} VmqAnswerState;

typedef enum {
	VMQ_COMMAND_CHANGES = 1,     /* it changes something; others only tell */
	VMQ_COMMAND_EACH_WORKER = 2, /* run() is called on each worker, one after the other */
	VMQ_COMMAND_ONE_NODE = 4, /* only the node that is asked runs it, unless another is named */
	VMQ_COMMAND_LIVE = 16,    /* it goes on until the operator ends it */
	VMQ_COMMAND_RECORD = 8, /* the first line of an answer stands for itself, not for a table */

	/*
	 * It changes what the journal keeps, so it is refused while the node acknowledges nothing. If
	 * some of its arguments have `changes`, that applies only with one of them. Also without this
	 * flag, the lines of a command that changes something wait until what it has written is safe.
	 */
	VMQ_COMMAND_DURABLE = 32,

	/*
	 * A step of something that vibemqctl does, such as a backup. It is not listed, and runs only
	 * for the control socket of a node.
	 */
	VMQ_COMMAND_INTERNAL = 1 << 10,
} VmqCommandFlags;

typedef struct {
	/*
	 * vibemqctl asks for a "PASSWORD", which is never logged. If the value ends with ",...", it is a
	 * list, and may be given several times. In "NAME=VALUE,...", %XX stands for a byte. Over
	 * HTTP, "N" and "NUMBER" are whole numbers, and other values are strings.
	 */
	const char *name;  /* "filter": --filter for vibemqctl */
	const char *value; /* what its value is, such as "FILTER"; NULL: it is a switch */
	const char *help;
	bool        is_first; /* the value may stand directly behind the command, without a name */
	bool        is_required;
	bool        changes; /* with it, the command has VMQ_COMMAND_CHANGES */
} VmqArgument;

/* The name of the switch with which a command shows payloads. It needs VMQ_ASK_PAYLOADS. */
#define VMQ_ARGUMENT_VALUES "values"

typedef struct {
	const char        *name;
	const char        *help;
	const VmqArgument *arguments; /* the last one has no name; NULL: there are none */
	unsigned           flags;     /* VmqCommandFlags */

	/*
	 * Adds lines to the answer. `state` is that of vmq_commands_add(). *position is 0 in the first
	 * call on each worker, and run() may change it for the next one.
	 */
	VmqAnswerState (*run)(void *state, const VmqRequest *request, VmqAnswer *answer,
	                      uint64_t *position);

	/*
	 * The worker has answered, or nobody wants more of it. Frees what `position` stands for; NULL: that is
	 * nothing. Control.
	 */
	void (*end)(void *state, uint64_t position);
} VmqCommand;

/* `commands` ends with one that has no name, and is not copied. Call this in init(). */
VMQ_EXPORT void vmq_commands_add(VmqHost *host, const VmqCommand *commands, void *state);

/* The commands of the broker and of all plugins, from index 0 on; NULL: there are no more. */
VMQ_EXPORT const VmqCommand *vmq_commands_get(VmqHost *host, unsigned index);

/* Gives the answer of "status" another member, or takes it away if `value` is NULL. Copies both. */
VMQ_EXPORT void vmq_status_set(const char *key, const char *value);

/* ---- health ---- */

typedef enum {
	VMQ_HEALTHY,
	VMQ_DEGRADED,    /* the node serves clients, but something has failed */
	VMQ_NOT_SERVING, /* it is not ready, or acknowledges nothing */
} VmqHealthLevel;

/* A check is called whenever the verdict is wanted, and reports what is wrong. Add it in init(). */
typedef struct VmqHealth VmqHealth;
typedef void (*VmqHealthCheck)(void *state, VmqHealth *health);
VMQ_EXPORT void vmq_health_add_check(VmqHost *host, VmqHealthCheck check, void *state);

/*
 * `cause` is one word for programs, and `format` makes the reason. If `remedy` is NULL, it is the end
 * of that text, behind the last ": " or "; ". The first problem of the worst level is the verdict.
 */
VMQ_EXPORT void vmq_health_report(VmqHealth *health, VmqHealthLevel level, const char *cause,
                                  const char *remedy, const char *format, ...) G_GNUC_PRINTF(5, 6);

/* Has "status" list a node that cannot answer. */
VMQ_EXPORT void vmq_health_list_down(VmqHealth *health, const char *node);

/* Adds the verdict to a line: "health", and if there is a problem "cause", "reason" and "remedy". */
VMQ_EXPORT void vmq_answer_health(VmqAnswer *answer);

/* ---- running a command ---- */

typedef struct VmqAsk VmqAsk;

/*
 * Takes a part of the answer: whole lines. `is_last`: there are no more, and the caller frees `ask`,
 * at once or later. It may do so at any time.
 */
typedef void (*VmqLinesFunc)(VmqAsk *ask, VmqBytes lines, bool is_last, void *data);

typedef enum {
	VMQ_ASK_MAY_CHANGE = 1, /* commands with VMQ_COMMAND_CHANGES are allowed */
	VMQ_ASK_ONLY_HERE = 2,  /* no other node is asked */
	VMQ_ASK_PAYLOADS =
		4, /* VMQ_ARGUMENT_VALUES is allowed; it is with VMQ_ASK_ONLY_HERE, too */
	VMQ_ASK_IS_CHANGE = 8,      /* for VmqOtherNodes.ask(): this request changes something */
	VMQ_ASK_INTERNAL = 1 << 10, /* commands with VMQ_COMMAND_INTERNAL are allowed */
} VmqAskFlags;

/*
 * `request` is a JSON object with the name of the command, its arguments, and perhaps a node
 * and a limit for the number of lines: {"command":"clients","client":"a*","node":"node2","limit":100}. Mistakes in it are answered, too. No part comes
 * before this function has returned, and no further one before vmq_ask_next() is called.
 */
VMQ_EXPORT VmqAsk *vmq_ask_new(VmqHost *host, VmqBytes request, unsigned flags,
                               VmqLinesFunc on_lines, void *data);
VMQ_EXPORT void    vmq_ask_next(VmqAsk *ask);
VMQ_EXPORT void    vmq_ask_free(VmqAsk *ask); /* accepts NULL */

/* As vmq_ask_new(). If the command changes something, the log says that `who` has asked for it. */
VMQ_EXPORT VmqAsk *vmq_ask_new_by(VmqHost *host, const char *who, VmqBytes request, unsigned flags,
                                  VmqLinesFunc on_lines, void *data);

/* The last line for whoever gets an answer, with the version of the format of all lines. */
#define VMQ_ANSWER_END "{\"type\":\"end\",\"format\":1}\n"

/*
 * How the line of an error begins. If all nodes refuse a request, their errors come together, as the
 * only part of the answer.
 */
#define VMQ_ANSWER_ERROR "{\"type\":\"error\""

/* Only the error of a change that the node could not make safe has this member. */
#define VMQ_ANSWER_OUTCOME ",\"outcome\":"

/* ---- other nodes ---- */

/*
 * A plugin that connects nodes passes requests on. names() calls `each` with the name of each other node
 * that is alive. ask(), next() and free() are like the functions above, for one of these nodes; `ask` of
 * `on_lines` is NULL. If the node does not answer, the last line is an error.
 */
typedef struct {
	void (*names)(void *state, void (*each)(const char *node, void *data), void *data);
	void *(*ask)(void *state, const char *node, VmqBytes request, unsigned flags,
	             VmqLinesFunc on_lines, void *data);
	void (*next)(void *asked);
	void (*free)(void *asked);
} VmqOtherNodes;

VMQ_EXPORT void vmq_set_other_nodes(VmqHost *host, const VmqOtherNodes *nodes, void *state);

G_END_DECLS
