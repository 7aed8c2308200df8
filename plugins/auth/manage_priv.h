/* SPDX-License-Identifier: Apache-2.0 */
/* manage_priv.h - the parts of the commands for users and roles that emqx_users.c and import.c use, too */
#pragma once

#include "settings.h"

#include <internal/control.h>
#include <vibemq/registry.h>

#define MANAGE_ROLE_LISTS 3 /* publish, subscribe and deny */

/* The flags of a command that changes users or roles, and an argument of those that add users. */
#define MANAGE_CHANGES \
	(VMQ_COMMAND_ONE_NODE | VMQ_COMMAND_CHANGES | VMQ_COMMAND_DURABLE | VMQ_COMMAND_AT_PRIMARY)
/* clang-format off */
#define MANAGE_ALL_TOPICS \
	{.name = "all_topics", .help = "instead of roles: every topic, unless an ACL file restricts them"}
/* clang-format on */

typedef enum { STEP_CHECK, STEP_HASH, STEP_APPLY, STEP_CONFIRM } Step;

/* Reference-counted: the command holds a reference, and so does the job that hashes. */
typedef struct {
	Guest           guest;  /* the first member, so that it can be converted back */
	Checks         *checks; /* in which the hash takes its turn; NULL: none is computed there */
	Step            step;
	VmqStage        stage;
	const Settings *settings; /* valid in this turn */
	VmqAnswer      *answer;   /* the same */
	const char     *name;     /* of the user or role; belongs to the request */
	char           *password, *hash;
	char *old_hash; /* from STEP_APPLY on: another or the same hash of this password, or NULL */
	char *after;    /* the last user that role-remove has looked at */
	char *roles;    /* if set, the answer reports them as the user's new roles */
	const char *result;  /* "added", "changed" or "removed" */
	const char *console; /* the user's new console rights; NULL: they stay */
	VmqStamp    version; /* that a user has got by changing its own password; else 0 */
	bool        has_emptied[MANAGE_ROLE_LISTS]; /* a list that role-set has not named */
	bool        is_first_role;
	VmqSaving   saving;
} Change;

typedef struct {
	const char *what; /* "user" or "role": also the argument with the name */
	bool        needs_hash;

	/* Called before a password is hashed, and again afterwards. NULL: nothing to check. */
	bool (*check)(const Change *change, const VmqRequest *request, GError **error);

	/* Sets `result`, or is called again. */
	bool (*apply)(Change *change, const VmqRequest *request, GError **error);

	bool takes_all_topics; /* it makes a user, see manage_warn_of_topics() */
} Action;

/* The run() of a command that changes something. With the argument "check", it only checks. */
VmqAnswerState manage_run(const Action *action, void *state, const VmqRequest *request,
                          VmqAnswer *answer);

/* The run() of user-list, and a short form of its line. */
VmqAnswerState manage_list_users(void *state, const VmqRequest *request, VmqAnswer *answer,
                                 uint64_t *position);
void           manage_answer_roles(VmqAnswer *answer, const char *user, const char *roles);

/* Sets `error`, and returns false. The GFileError `code` selects the answer's VMQ_ERROR_CODE. */
bool manage_refuse(int code, GError **error, const char *format, ...) G_GNUC_PRINTF(3, 4);

/* NULL: there is no such entry, or only its tombstone. */
const VmqEntry *manage_find(const char *prefix, const char *name);

/* Functions for an Action. */
bool manage_check_new_user(const Change *change, const VmqRequest *request, GError **error);
bool manage_check_old_user(const Change *change, const VmqRequest *request, GError **error);
bool manage_check_role(const Change *change, const VmqRequest *request, GError **error);
bool manage_put_role(Change *change, const VmqRequest *request, GError **error);
bool manage_remove_user(Change *change, const VmqRequest *request, GError **error);

/* Checks that all roles of the list exist. */
bool manage_check_roles(const Change *change, const char *list, GError **error);

/* For a new user: once a role exists, only the argument all_topics lets it use every topic. */
bool manage_check_topics(const Change *change, const VmqRequest *request, GError **error);

/* Adds a warning if the request has made users that may use every topic, and has not asked for that. */
void manage_warn_of_topics(const Change *change, const VmqRequest *request, VmqAnswer *answer);

/* Adds or changes a user. If `roles` is NULL, the user keeps its roles. */
bool manage_put_user(Change *change, const char *roles, GError **error);

/*
 * Checks that the role exists, and that no user but `except` has it. If this leaves `change->after`
 * set, more users remain, and it must be called again in a later turn.
 */
bool manage_check_unused(Change *change, const VmqEntry *except, GError **error);
