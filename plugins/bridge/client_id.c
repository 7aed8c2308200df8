/* SPDX-License-Identifier: Apache-2.0 */
/* client_id.c - the error for a bridge without client_id */
#include "client_id.h"

char *
client_id_check(const RemoteSettings *settings, const Notes *notes)
{
	/* For an empty one the other broker invents an identifier, so a session is never resumed. */
	if (settings->client_id != NULL && (*settings->client_id != '\0' || settings->is_clean))
		return NULL;

	g_autofree char *noted = notes != NULL ? notes_get_host(notes) : NULL;
	const char      *user = settings->username;
	const char      *host = noted != NULL ? noted : g_get_host_name();

	return g_strdup_printf(
		"the bridge %s needs a client_id, with another value at each site. To go on with "
		"the session of an earlier version, write client_id: \"%s.%s\"%s",
		settings->name, user != NULL ? user : host, settings->name,
		user == NULL && notes == NULL ? ". In a cluster or a container that host name may "
						"be another one: a start "
						"without the option names it"
					      : "");
}
