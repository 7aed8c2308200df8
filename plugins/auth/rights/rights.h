/* SPDX-License-Identifier: Apache-2.0 */
/*
 * rights.h - which topics may be published and subscribed to, and which are denied
 *
 * A publish is granted if a filter in `publish` matches the topic, and a subscription if a filter in
 * `subscribe` covers the whole requested filter (filter.h). A filter in `deny` denies every topic that it
 * matches, and every subscription that could deliver such a topic.
 *
 * Threads: any, if nobody changes the lists any more.
 */
#pragma once

#include "rights/filter.h"

#include <vibemq/hooks.h>

typedef struct {
	GPtrArray *publish, *subscribe, *deny; /* of compiled filters, which they own */

	/* EMQX's denials in a token, by VmqAccessKind, with or without the mount point. NULL: none. */
	GPtrArray *deny_only[2];

	/* By VmqAccessKind: a token denies all that it does not grant, whoever else grants it. */
	bool is_closed[2];

	bool only_restricts;   /* a closed token whose grants add nothing to the other rights */
	bool is_from_emqx_api; /* a role whose filters were written without a mount point */
} Rights;

Rights *rights_new(void);          /* three empty lists */
void    rights_free(void *rights); /* a GDestroyNotify; accepts NULL */

bool rights_deny(const Rights *rights, const char *topic, const FilterNames *names);
bool rights_deny_kind(const Rights *rights, VmqAccessKind kind, const char *topic,
                      const FilterNames *names); /* also by `deny_only` and `is_closed` */
bool rights_grant(const Rights *rights, VmqAccessKind kind, const char *topic,
                  const FilterNames *names);

/* Whether `subscribe` overlaps the filter; whether `deny` covers it. */
bool rights_grant_some(const Rights *rights, const char *filter, const FilterNames *names);
bool rights_deny_all(const Rights *rights, const char *filter, const FilterNames *names);

G_DEFINE_AUTOPTR_CLEANUP_FUNC(Rights, rights_free)
