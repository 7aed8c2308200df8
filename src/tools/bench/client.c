/* SPDX-License-Identifier: Apache-2.0 */
/* client.c - connections: connect, send, receive, disconnect */
#include "base/clock.h"
#include "mqtt/encode.h"
#include "tools/bench/load.h"

#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/epoll.h>
#include <unistd.h>

/* So long that no PINGREQ is needed. Some brokers replace 0, and mosquitto 2.0.21 times out at 65535. */
#define KEEP_ALIVE_S       60000
#define CLIENTS_PER_SOURCE 20000

void
run_fail(Run *run, const char *format, ...)
{
	va_list arguments;

	va_start(arguments, format);
	char *text = g_strdup_vprintf(format, arguments);
	va_end(arguments);
	if (!g_atomic_pointer_compare_and_exchange(&run->failure, NULL, text))
		g_free(text);
}

void
client_fail(Client *client, const char *event, const char *reason)
{
	run_fail(client->loop->run, "client %u: %s: %s", client->number, event, reason);
	client_close(client);
}

void
client_init(Client *client, unsigned number, const Endpoint *endpoint)
{
	*client = (Client){.fd = -1, .number = number, .endpoint = endpoint};
}

static void
watch(Client *client, int operation)
{
	struct epoll_event event = {
		.events = client->is_blocked ? EPOLLIN | EPOLLOUT : EPOLLIN,
		.data.ptr = client,
	};

	if (epoll_ctl(client->loop->epoll_fd, operation, client->fd, &event) < 0)
		client_fail(client, "epoll_ctl", g_strerror(errno));
}

static void
append_connect(const Client *client, Buf *out)
{
	static const uint8_t one_hour[] = {MQTT_PROP_SESSION_EXPIRY, 0, 0, 0x0E, 0x10};
	const Run           *run = client->loop->run;
	const Plan          *plan = run->plan;
	g_autofree char     *id = g_strdup_printf("vb-%s-%u", run->name, client->number);
	MqttConnect          packet = {
			 .level = plan->protocol,
			 .is_mqtt = true,
			 .clean_start = !client->has_persistent_session,
			 .keep_alive_s = KEEP_ALIVE_S,
			 .client_id = vmq_bytes(id),
			 .has_username = plan->username != NULL,
			 .has_password = plan->password != NULL,
        };

	if (plan->username != NULL)
		packet.username = vmq_bytes(plan->username);
	if (plan->password != NULL)
		packet.password = vmq_bytes(plan->password);
	if (client->has_persistent_session)
		packet.properties.raw = (VmqBytes){one_hour, sizeof one_hour};
	mqtt_encode_connect(out, &packet);
}

/*
 * One source address has too few ports for very many clients. On the loopback network others are
 * available; if binding fails, the kernel chooses the source as usual.
 */
static void
choose_source(const Client *client)
{
	const struct sockaddr_in *to = (const struct sockaddr_in *) &client->endpoint->address;
	struct sockaddr_in        from = {.sin_family = AF_INET};
	const int                 on = 1;
	unsigned                  number = client->number / CLIENTS_PER_SOURCE;

	if (to->sin_family != AF_INET || ntohl(to->sin_addr.s_addr) >> 24 != IN_LOOPBACKNET ||
	    number == 0)
		return;
	from.sin_addr.s_addr = htonl(INADDR_LOOPBACK + number);
	setsockopt(client->fd, IPPROTO_IP, IP_BIND_ADDRESS_NO_PORT, &on, sizeof on);
	(void) !bind(client->fd, (const struct sockaddr *) &from, sizeof from);
}

void
client_connect(Client *client)
{
	const Endpoint *endpoint = client->endpoint;
	const Plan     *plan = client->loop->run->plan;
	const int       on = 1;

	client->state = CLIENT_CONNECTING;
	client->connect_ns = clock_monotonic_ns();
	client->fd =
		socket(endpoint->address.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	if (client->fd < 0) {
		client_fail(client, "socket", g_strerror(errno));
		return;
	}
	setsockopt(client->fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
	choose_source(client);
	if (connect(client->fd, (const struct sockaddr *) &endpoint->address, endpoint->size) < 0 &&
	    errno != EINPROGRESS) {
		client_fail(client, "cannot connect", g_strerror(errno));
		return;
	}
	if (plan->tls != NULL || plan->ws_path != NULL) {
		client->state = CLIENT_OPENING;
		client->transport =
			transport_new(plan->tls, plan->ws_path, endpoint->host, &client->out);
	} else {
		append_connect(client, &client->out);
	}
	client->is_blocked = true; /* until the socket is connected */
	watch(client, EPOLL_CTL_ADD);
}

void
client_close(Client *client)
{
	if (client->fd >= 0)
		close(client->fd);
	client->fd = -1;
	client->state = CLIENT_CLOSED;
	g_clear_pointer(&client->transport, transport_free);
	buf_free(&client->in);
	buf_free(&client->out);
}

/* The packets in loop->out as bytes for the socket. */
static Buf *
carry_out(Client *client)
{
	Loop *loop = client->loop;

	if (client->transport == NULL)
		return &loop->out;
	transport_send(client->transport, buf_bytes(&loop->out), &loop->carried_out);
	buf_clear(&loop->out);
	return &loop->carried_out;
}

void
client_disconnect(Client *client)
{
	static const uint8_t disconnect[] = {MQTT_DISCONNECT << 4, 0};

	if (client->state == CLIENT_READY && !client->is_blocked) {
		buf_append(&client->loop->out, disconnect, sizeof disconnect);

		Buf     *out = carry_out(client);
		VmqBytes bytes = buf_bytes(out);

		(void) !send(client->fd, bytes.data, bytes.size, MSG_NOSIGNAL);
		buf_clear(out);
	}
	client_close(client);
}

/* Returns how many bytes the socket accepted, or -1 after client_fail(). */
static ssize_t
send_some(Client *client, VmqBytes bytes)
{
	ssize_t sent = send(client->fd, bytes.data, bytes.size, MSG_NOSIGNAL);

	/* A broker may refuse a certificate before it gets CONNECT. The next read finds its alert. */
	if (sent < 0 && client->state == CLIENT_CONNECTING && (errno == ECONNRESET || errno == EPIPE))
		return 0;
	if (sent < 0 && errno != EAGAIN && errno != EINTR) {
		client_fail(client, "the connection broke", g_strerror(errno));
		return -1;
	}
	if (sent > 0)
		client->loop->counters.bytes_out += (uint64_t) sent;
	return MAX(sent, 0);
}

/* Keeps in client->out what the socket does not accept, and clears `out`. */
static void
send_or_keep(Client *client, Buf *out)
{
	ssize_t sent = client->is_blocked ? 0 : send_some(client, buf_bytes(out));

	if (sent >= 0 && (size_t) sent < buf_size(out)) {
		buf_consume(out, (size_t) sent);
		buf_append_bytes(&client->out, buf_bytes(out));
		if (!client->is_blocked) {
			client->is_blocked = true;
			watch(client, EPOLL_CTL_MOD);
		}
	}
	buf_clear(out);
}

void
client_send(Client *client)
{
	send_or_keep(client, carry_out(client));
}

/* Converts received bytes, and goes on with the handshakes of the transport. */
static ssize_t
carry_in(Client *client, VmqBytes bytes, uint8_t *into)
{
	Loop       *loop = client->loop;
	const char *why = NULL;
	ssize_t     n = transport_receive(client->transport, bytes, into, &loop->carried_out, &why);

	if (buf_size(&loop->carried_out) > 0)
		send_or_keep(client, &loop->carried_out);
	if (n < 0) {
		client_fail(client, "the connection failed", why);
	} else if (client->state == CLIENT_OPENING && transport_is_open(client->transport)) {
		client->state = CLIENT_CONNECTING;
		append_connect(client, &loop->out);
		client_send(client);
	}
	return n;
}

size_t
client_receive(Client *client, uint8_t *into)
{
	Loop    *loop = client->loop;
	uint8_t *at = client->transport != NULL ? loop->carried_in : into;
	ssize_t  got = recv(client->fd, at, loop->read_size, 0);

	if (got < 0 && (errno == EAGAIN || errno == EINTR))
		return 0;
	if (got <= 0) {
		client_fail(client, "the broker closed the connection",
		            got < 0 ? g_strerror(errno) : "end of stream");
		return 0;
	}
	loop->counters.bytes_in += (uint64_t) got;
	if (client->transport != NULL)
		got = carry_in(client, (VmqBytes){at, (size_t) got}, into);
	return client->state != CLIENT_CLOSED ? (size_t) got : 0;
}

void
client_send_rest(Client *client)
{
	ssize_t sent = send_some(client, buf_bytes(&client->out));

	if (sent < 0)
		return;
	buf_consume(&client->out, (size_t) sent);
	if (buf_size(&client->out) > 0)
		return;
	buf_free(&client->out);
	client->is_blocked = false;
	watch(client, EPOLL_CTL_MOD);
}
