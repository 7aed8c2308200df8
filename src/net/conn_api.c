/* SPDX-License-Identifier: Apache-2.0 */
/* conn_api.c - what plugins can do with the connection of a client */
#include "net/conn_priv.h"

#include "base/container.h"
#include "net/tls/tls.h"
#include "session/inspect.h"

#include <internal/logins.h>

GBytes *
vmq_client_get_certificate(const VmqConnect *connect)
{
	const Conn        *conn = container_of((VmqClient *) connect->client, Conn, client);
	const Certificate *certificate = stream_get_certificate(conn->stream);

	return certificate != NULL ? tls_encode(certificate) : NULL;
}

char *
vmq_client_format_subject(const VmqClient *client)
{
	const Conn        *conn = container_of((VmqClient *) client, Conn, client);
	const Certificate *certificate =
		conn->stream != NULL ? stream_get_certificate(conn->stream) : NULL;

	return certificate != NULL ? tls_format_subject(certificate) : g_strdup("");
}

char *
vmq_client_format_common_name(const VmqClient *client)
{
	const Conn        *conn = container_of((VmqClient *) client, Conn, client);
	const Certificate *certificate =
		conn->stream != NULL ? stream_get_certificate(conn->stream) : NULL;
	char *name = certificate != NULL ? tls_get_common_name(certificate) : NULL;

	return name != NULL ? name : g_strdup("");
}

typedef struct {
	char       *client_id, *mount;
	VmqKickWill will;
} Kick;

static void
kick_free(void *data)
{
	Kick *kick = data;

	g_free(kick->client_id);
	g_free(kick->mount);
	g_free(kick);
}

/* The caller may be a hook of this connection, so that is closed only at the end of the turn. */
static void
on_kick(void *data)
{
	const Kick      *kick = data;
	const Session   *session = session_named(kick->client_id, kick->mount);
	const VmqClient *client = session != NULL ? session_inspect(session).client : NULL;

	if (client != NULL && !client_is_inside(client)) {
		Conn *conn = container_of((VmqClient *) client, Conn, client);

		conn->normal_end |= kick->will == VMQ_KICK_WITHOUT_WILL;
		conn_pause(conn, PAUSE_TURN);
		conn_close_later(conn, VMQ_REASON_ADMINISTRATIVE_ACTION,
		                 "a plugin has closed the connection");
	}
	kick_free(data);
}

void
vmq_client_kick(const char *client_id, const char *mount, VmqKickWill will)
{
	unsigned worker = session_worker_for(client_id);
	Kick    *kick = g_new(Kick, 1);

	*kick = (Kick){g_strdup(client_id),
	               mount != NULL && *mount != '\0' ? g_strdup(mount) : NULL, will};
	/* At once, so that no further packet is read from a client whose own hook calls this. */
	if (worker_self != NULL && vmq_worker_here() == worker)
		on_kick(kick);
	else
		vmq_invoke(worker, on_kick, kick, kick_free);
}
