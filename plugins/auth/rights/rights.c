/* SPDX-License-Identifier: Apache-2.0 */
#include "rights/rights.h"

#include <string.h>

Rights *
rights_new(void)
{
	Rights *rights = g_new0(Rights, 1);

	rights->publish = g_ptr_array_new_with_free_func(g_free);
	rights->subscribe = g_ptr_array_new_with_free_func(g_free);
	rights->deny = g_ptr_array_new_with_free_func(g_free);
	return rights;
}

void
rights_free(void *data)
{
	Rights *rights = data;

	if (rights == NULL)
		return;
	g_ptr_array_unref(rights->publish);
	g_ptr_array_unref(rights->subscribe);
	g_ptr_array_unref(rights->deny);
	g_clear_pointer(&rights->deny_only[VMQ_ACCESS_PUBLISH], g_ptr_array_unref);
	g_clear_pointer(&rights->deny_only[VMQ_ACCESS_SUBSCRIBE], g_ptr_array_unref);
	g_free(rights);
}

bool
rights_deny(const Rights *rights, const char *topic, const FilterNames *names)
{
	for (unsigned i = 0; i < rights->deny->len; i++) {
		if (filter_overlaps(rights->deny->pdata[i], topic, names))
			return true;
	}
	return false;
}

bool
rights_deny_kind(const Rights *rights, VmqAccessKind kind, const char *topic,
                 const FilterNames *names)
{
	const Rights only = {.deny = rights->deny_only[kind]};

	if (rights->is_closed[kind] && !rights_grant(rights, kind, topic, names))
		return true;
	if (only.deny == NULL)
		return rights_deny(rights, topic, names);
	return rights_deny(rights, topic, names) || rights_deny(&only, topic, names) ||
	       (names->mount != NULL && *names->mount != '\0' &&
	        g_str_has_prefix(topic, names->mount) &&
	        rights_deny(&only, topic + strlen(names->mount), names));
}

bool
rights_grant(const Rights *rights, VmqAccessKind kind, const char *topic, const FilterNames *names)
{
	const GPtrArray *grants = kind == VMQ_ACCESS_PUBLISH ? rights->publish : rights->subscribe;

	for (unsigned i = 0; i < grants->len; i++) {
		if (filter_covers(grants->pdata[i], topic, names))
			return true;
	}
	return false;
}

bool
rights_grant_some(const Rights *rights, const char *filter, const FilterNames *names)
{
	for (unsigned i = 0; i < rights->subscribe->len; i++) {
		if (filter_overlaps(rights->subscribe->pdata[i], filter, names))
			return true;
	}
	return false;
}

bool
rights_deny_all(const Rights *rights, const char *filter, const FilterNames *names)
{
	for (unsigned i = 0; i < rights->deny->len; i++) {
		if (filter_covers(rights->deny->pdata[i], filter, names))
			return true;
	}
	return false;
}
