/* SPDX-License-Identifier: Apache-2.0 */
/*
 * commands.h - the table of all commands, and what they are asked
 *
 * Owner:   itself, until the process ends.        Threads: control.
 */
#pragma once

#include "control/common/answer.h"

#include <internal/control.h>

typedef struct {
	const VmqCommand *command;
	void             *state;  /* of vmq_commands_add() */
	const char       *plugin; /* the third-party plugin that has added it; NULL: it is ours */
} Command;

/* The values of vmq_set_other_nodes(). `ops` is NULL while no plugin connects nodes. */
typedef struct {
	const VmqOtherNodes *ops;
	void                *state;
} OtherNodes;

/* Names the third-party plugin that adds the next commands; NULL: none. The name is not copied. */
void commands_set_plugin(const char *name);

/* Call it once, when all commands are added. It warns of each collision, in which the earlier command wins. */
void commands_warn_of_collisions(void);

/* NULL: there is none with this name. */
const Command *commands_find(const char *name);

/* The command "commands", which lists all of them. */
extern const VmqCommand commands_list[];

/* A request, as it was sent. */
/* The member of a request that vmq_request_limit_topics() adds: escaped filters with commas. */
#define REQUEST_ALLOWED_TOPICS "allowed_topics"

/* The members that primary_pass_on() adds: the ticket, and whether the caller may see payloads. */
#define REQUEST_TICKET   "primary_ticket"
#define REQUEST_PAYLOADS "primary_payloads"

typedef struct {
	const char *name, *text;
} RequestValue;

struct VmqRequest {
	RequestValue  *values; /* of the arguments, in no order */
	unsigned       n_values;
	char          *strings; /* the memory of their names and texts */
	GSList        *numbers; /* that of the texts of numbers */
	const Command *command;
	bool           changes; /* it may change something */
	const char    *node;    /* which shall answer; NULL: the command decides */
	uint64_t       n_lines; /* the most that are wanted */
	GBytes        *carried; /* what the command leaves for its calls on later workers */
	bool           may_see_payloads;
	char          *allowed_topics; /* see vmq_request_limit_topics(); NULL: all */
	char          *who; /* see vmq_ask_new_by(); NULL: not known, or at another node */
	VmqStage       stage;
	int64_t        ticket_ms; /* with VMQ_STAGE_PASSED_ON */

	/* The command sets this if the arguments mean a single session; see coverage.h. */
	bool means_one;

	/* What the command keeps on the current worker; see vmq_request_get_state(). */
	void          *state;
	GDestroyNotify clear_state, free_state;
};

/* Frees that state. request_clear() does so, too. */
void request_end_state(VmqRequest *request);

/* Adds or replaces a value. `values` must have room for it, and the strings are not copied. */
void request_set(VmqRequest *request, const char *name, const char *text);

/* Returns the value of an argument, or `fallback` if it was not given. */
const char *request_get_or(const VmqRequest *request, const char *argument, const char *fallback);

/*
 * Reads a request of <vibemq/control.h>. If it is wrong, `answer` gets an error, and the function returns
 * false.
 */
bool request_read(VmqRequest *request, VmqBytes json, VmqAnswer *answer);
void request_clear(VmqRequest *request);

/* The same for the members of vmq_ask_new_with(). */
bool request_read_members(VmqRequest *request, const GString *members, VmqAnswer *answer);

/* The same for an object that has only arguments of `command`, which exists. */
bool request_read_arguments(VmqRequest *request, const char *command, VmqBytes json,
                            VmqAnswer *answer);

bool request_is_durable(const VmqRequest *request); /* see VMQ_COMMAND_DURABLE */

/* Ends a successful answer, if the command has VMQ_COMMAND_STORES_NAMES. */
void request_warn_of_artifacts(const VmqRequest *request, VmqAnswer *answer);

/* Looking for a pattern can take as long as the product of its length and that of a text. */
#define MAX_PATTERN 256

/*
 * Plugins still ask for a few turns after control_stop() has freed the state of commands. While the
 * commands are stopped, none runs, and a request stays unanswered until its plugin exits.
 */
extern _Atomic bool commands_are_stopped;
