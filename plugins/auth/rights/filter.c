/* SPDX-License-Identifier: Apache-2.0 */
#include "rights/filter.h"

#include <vibemq/broker.h>

#include <string.h>

/* These bytes replace %c and %u in a compiled filter. Neither occurs in UTF-8. */
#define CLIENT_ID '\xFE'
#define USERNAME '\xFF'

char *
filter_compile(const char *text, GError **error)
{
	if (!g_utf8_validate(text, -1, NULL) || !vmq_filter_is_valid(text)) {
		g_set_error(error, G_FILE_ERROR, G_FILE_ERROR_INVAL, "\"%s\" is not a topic filter",
		            text);
		return NULL;
	}
	if (g_str_has_prefix(text, "$share/")) {
		g_set_error(error, G_FILE_ERROR, G_FILE_ERROR_INVAL,
		            "\"%s\": leave out $share and the group; a grant includes shared "
		            "subscriptions",
		            text);
		return NULL;
	}

	g_autoptr(GString) compiled = g_string_new(NULL);

	for (const char *at = text; *at != '\0'; at++) {
		if (*at != '%') {
			g_string_append_c(compiled, *at);
			continue;
		}
		at++;
		if (*at != 'c' && *at != 'u' && *at != '%') {
			g_set_error(error, G_FILE_ERROR, G_FILE_ERROR_INVAL,
			            "\"%s\": a percent sign must be followed by c (client id), "
			            "u (user name) or another percent sign",
			            text);
			return NULL;
		}
		g_string_append_c(compiled, *at == 'c' ? CLIENT_ID : *at == 'u' ? USERNAME : '%');
	}
	return g_string_free(g_steal_pointer(&compiled), FALSE);
}

static bool
is_wildcard(char byte)
{
	return byte == '+' || byte == '#';
}

static bool
can_be_inserted(const char *name)
{
	return name != NULL && name[0] != '\0' && name[0] != '$' && strpbrk(name, "/+#") == NULL;
}

/* Compares one level of two filters, and replaces the names in `granted`. */
static bool
is_level_equal(const char *granted, const char *granted_end, const char *requested,
               const char *requested_end, const FilterNames *names)
{
	for (; granted < granted_end; granted++) {
		const char *text = granted;
		size_t      size = 1;

		if (*granted == CLIENT_ID || *granted == USERNAME) {
			text = *granted == CLIENT_ID ? names->client_id : names->username;
			if (!can_be_inserted(text))
				return false;
			size = strlen(text);
		}
		if ((size_t) (requested_end - requested) < size ||
		    memcmp(requested, text, size) != 0)
			return false;
		requested += size;
	}
	return requested == requested_end;
}

/* Whether a filter, of which `rest` is left, matches a topic that ends here: "a/#" matches "a". */
static bool
matches_end(const char *rest)
{
	return *rest == '\0' || strcmp(rest, "/#") == 0;
}

/* Whether the first byte in which they differ is an ordinary one of `granted`. That rules out most grants. */
static bool
differs_in_text(const char *granted, const char *requested)
{
	while (*granted == *requested && *granted != '\0') {
		granted++;
		requested++;
	}
	return *granted != '\0' && *granted != '/' && !is_wildcard(*granted) &&
	       *granted != CLIENT_ID && *granted != USERNAME;
}

bool
filter_covers(const char *granted, const char *requested, const FilterNames *names)
{
	if (differs_in_text(granted, requested))
		return false;
	if (*requested == '$' && is_wildcard(*granted)) /* [MQTT-4.7.2-1] */
		return false;
	if (strcmp(requested, "#") == 0) /* "+/#" matches the same topics as "#" */
		return strcmp(granted, "#") == 0 || strcmp(granted, "+/#") == 0;

	for (;;) {
		if (*granted == '#')
			return true;
		if (*requested == '#')
			return false;

		const char *granted_end = strchrnul(granted, '/');
		const char *requested_end = strchrnul(requested, '/');

		if (*granted != '+' &&
		    (*requested == '+' ||
		     !is_level_equal(granted, granted_end, requested, requested_end, names)))
			return false;
		if (*requested_end == '\0')
			return matches_end(granted_end);
		if (*granted_end == '\0')
			return false;
		granted = granted_end + 1;
		requested = requested_end + 1;
	}
}

/* Whether a level contains a name that is_level_equal() does not insert. */
static bool
has_unusable_name(const char *level, const char *end, const FilterNames *names)
{
	for (; level < end; level++) {
		if ((*level == CLIENT_ID && !can_be_inserted(names->client_id)) ||
		    (*level == USERNAME && !can_be_inserted(names->username)))
			return true;
	}
	return false;
}

bool
filter_overlaps(const char *denied, const char *requested, const FilterNames *names)
{
	if ((*denied == '$' && is_wildcard(*requested)) ||
	    (*requested == '$' && is_wildcard(*denied))) /* [MQTT-4.7.2-1] */
		return false;
	if (strchr(denied, USERNAME) != NULL && names->username == NULL)
		return false;

	for (;;) {
		const char *denied_end = strchrnul(denied, '/');
		const char *requested_end = strchrnul(requested, '/');

		if (*denied == '#' || *requested == '#' ||
		    has_unusable_name(denied, denied_end, names))
			return true;
		if (*denied != '+' && *requested != '+' &&
		    !is_level_equal(denied, denied_end, requested, requested_end, names))
			return false;
		if (*denied_end == '\0' || *requested_end == '\0')
			return matches_end(denied_end) && matches_end(requested_end);
		denied = denied_end + 1;
		requested = requested_end + 1;
	}
}
