/* SPDX-License-Identifier: Apache-2.0 */
/* inside.c - plugins that connect to this broker as MQTT clients */
#include "core/common/client.h"
#include "net/conn.h"
#include "net/listener/listener.h"
#include "net/stream/stream.h"

#include <errno.h>
#include <gio/gio.h>
#include <sys/socket.h>
#include <sys/un.h>

VmqStream *
vmq_stream_adopt(int fd, const VmqStreamEvents *events, void *data)
{
	Address    address = {.size = sizeof(struct sockaddr_un), .storage.ss_family = AF_UNIX};
	VmqStream *stream = stream_new(fd, &address);

	vmq_stream_set_events(stream, events, data);
	stream_arrive(stream);
	return stream;
}

VmqStream *
vmq_stream_connect_inside(const VmqStreamEvents *events, void *data, GError **error)
{
	Address             address = {.size = sizeof(struct sockaddr_un)};
	struct sockaddr_un *name = (struct sockaddr_un *) &address.storage;
	int                 fds[2];

	if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, fds) != 0) {
		g_set_error(error, G_IO_ERROR, g_io_error_from_errno(errno), "%s",
		            g_strerror(errno));
		return NULL;
	}
	name->sun_family = AF_UNIX;
	g_strlcpy(name->sun_path, CLIENT_INSIDE, sizeof(name->sun_path));

	VmqStream *client = stream_new(fds[0], &address), *server = stream_new(fds[1], &address);

	vmq_stream_set_events(client, events, data);
	stream_arrive(client);
	stream_arrive(server);
	conn_accept(server, listener_inside());
	return client;
}
