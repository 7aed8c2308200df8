/* SPDX-License-Identifier: Apache-2.0 */
/*
 * emqx_users.h - internal commands of the auth plugin, which the http plugin runs for EMQX's REST API
 *
 * They are variants of the commands for users and roles. Each checks and changes a user and the role
 * with its rules in one turn, so that neither another request nor a crash comes in between. Nodes send
 * them to each other, so their names and arguments must stay. plugins/auth/emqx_users.c has the table.
 */
#pragma once

/* These three answer with lines like those of user-list. */
#define EMQX_USER_LIST   "emqx-user-list"
#define EMQX_USER_ADD    "emqx-user-add"
#define EMQX_USER_PASSWD "emqx-user-passwd"

#define EMQX_USER_REMOVE "emqx-user-remove"
#define EMQX_ROLE_SET    "emqx-role-set"
#define EMQX_ROLE_REMOVE "emqx-role-remove"

/* Answers with a line that has the role's lists `publish`, `subscribe` and `deny`, or with none. */
#define EMQX_ROLE_GET "emqx-role-get"

/* The role with the rules of a user is named by this prefix and the user name, with URI escapes. */
#define RULES_ROLE_PREFIX "rules:"

/* For VMQ_ERROR_CODE: the user has console rights. */
#define EMQX_ERROR_FORBIDDEN "forbidden"

/*
 * A role that denies this unused topic is *closed*: its user gets no default roles. The mark is stored
 * in the role, because the user may be created later.
 */
#define EMQX_CLOSED_MARK "$no-default-roles"
