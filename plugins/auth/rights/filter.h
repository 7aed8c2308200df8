/* SPDX-License-Identifier: Apache-2.0 */
/*
 * filter.h - whether one topic filter covers another one, or overlaps it
 *
 * A filter covers another one if it matches every topic that the other one matches: "a/#" covers "a/+",
 * but "a/+" does not cover "a/#". Two filters overlap if there is a topic that both match. A topic name
 * is a filter without wildcards, so the same functions serve publishes and subscriptions.
 *
 * Threads: any.
 * Memory:  only filter_compile() allocates.
 */
#pragma once

#include <vibemq/types.h>

/* The names that replace %c and %u. */
typedef struct {
	const char *client_id;
	const char *username; /* NULL: the client has none */

	/* For login_rights.h: the topic with the mount point, which denials name, too. NULL: they do not. */
	const char *mounted;

	const char *mount; /* for Rights.deny_only: the client's mount point; NULL or "": none */
} FilterNames;

/*
 * Translates a filter from the configuration, in which %c is the client id, %u the user name and %% a
 * percent sign, for the functions below. NULL with `error` if it is not a valid filter, begins with
 * $share/, or has another character after a percent sign. Free with g_free().
 */
char *filter_compile(const char *text, GError **error);

/*
 * Whether `granted`, a compiled filter, matches every topic that `requested` matches.
 *
 * A name that is empty, begins with $, or contains a /, + or # is not inserted, since it could widen the
 * grant: a filter that needs such a name covers nothing.
 */
bool filter_covers(const char *granted, const char *requested, const FilterNames *names);

/*
 * Whether there is a topic that `denied`, a compiled filter, and `requested` both match.
 *
 * A client must not escape a denial by its choice of a name: one that filter_covers() would not insert
 * counts as the wildcard #. A filter with %u matches nothing for a client without a user name.
 */
bool filter_overlaps(const char *denied, const char *requested, const FilterNames *names);
