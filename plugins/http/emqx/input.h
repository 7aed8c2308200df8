/* SPDX-License-Identifier: Apache-2.0 */
/*
 * input.h - parses the path, query, credentials and body of a request for EMQX's API
 *
 * A function that fails sets *why, which the caller frees. That text quotes no value.
 */
#pragma once

#include <json-glib/json-glib.h>
#include <vibemq/types.h>

/* Returns the decoded segments of a path such as "clients/a%2Fb"; NULL: an escape is invalid. */
GStrv input_split_path(const char *path);

/* Whether the segments match a pattern. The segment that matches "*" is put into *name. */
bool input_match_path(char *const *segments, const char *pattern, const char **name);

/* Returns the key and the secret in the value of an Authorization field; NULL: it is not Basic. */
GStrv input_read_basic(VmqBytes value);

typedef enum { QUERY_NONE, QUERY_STATUS, QUERY_PAGE, QUERY_CLIENTS } QueryKind;
typedef enum { CONN_ANY, CONN_CONNECTED, CONN_DISCONNECTED } ConnState;

typedef struct {
	guint64    page, limit;
	GPtrArray *usernames,
		*client_ids;  /* an empty list matches all; no identifier is repeated */
	char     *ip_address; /* in its canonical form; NULL: any */
	ConnState conn_state;
	bool      wants_json; /* the status; any other format is the text */
} Query;

/* `kind` says which parameters are allowed. `query` must be cleared, also after a failure. */
bool input_read_query(const char *text, QueryKind kind, Query *query, char **why);
void input_clear_query(Query *query);

typedef enum { IS_STRING, IS_INTEGER, IS_BOOLEAN, IS_ARRAY, IS_OBJECT, IS_ANY } MemberType;

typedef struct {
	const char *name; /* NULL ends a table */
	MemberType  type;
	bool        is_required;
} Member;

/* Checks that `node` is an object with only these members. Removes those that are null. */
bool input_check_object(JsonNode *node, const Member *members, char **why);

/* Sets *why, and returns false. */
bool input_fail(char **why, const char *format, ...) G_GNUC_PRINTF(2, 3);
