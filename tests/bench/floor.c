/* SPDX-License-Identifier: Apache-2.0 */
/*
 * floor.c - the lower limit for a broker: moves the same bytes with as few system calls as possible
 *
 *     floor PORT          on 127.0.0.1, until it is killed
 *
 * This is not a broker. It supports QoS 0 and the filters that vibemq-bench uses, and it trusts its
 * input. When vibemq-bench measures it, the result is the time that the kernel needs.
 *
 * Each turn reads until nothing has arrived for a millisecond, and then writes once to each
 * subscriber. Without this pause the number of messages in a write, and therefore the time for
 * each, would depend on chance. Its latency is not the lowest possible one.
 *
 * MQTT 3.1.1 and 5 are the same here, as long as no message has a topic alias.
 */
#include <errno.h>
#include <glib.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <sys/uio.h>
#include <unistd.h>

#define EVENTS_PER_WAIT    1024
#define WAIT_FOR_MORE_MS   1
#define BLOCK_BYTES        (1024 * 1024)
#define READ_BYTES         (64 * 1024) /* in one read, and the largest packet */
#define MAX_UNSENT_BYTES   (64 * 1024 * 1024)
#define OUT_BYTES          (64 * 1024)
#define FILTERS_PER_PACKET 1024
#define MESSAGES_PER_WRITE 512

enum { CONNECT = 1, PUBLISH = 3, SUBSCRIBE = 8, PINGREQ = 12, DISCONNECT = 14 };

typedef struct {
	int         fd;
	bool        is_closed, is_v5;
	bool        is_blocked; /* the socket accepts no more bytes at present */
	bool        is_in_writers;
	GByteArray *rest;   /* the start of a packet that is not complete; NULL: none */
	GByteArray *unsent; /* what the socket did not accept; NULL: nothing */
	GByteArray *out; /* collected in this turn for this subscriber alone; NULL: nothing yet */
} Conn;

static int        epoll_fd, listen_fd;
static GPtrArray *writers; /* connections that have collected something in `out` */
static GPtrArray *closed;  /* connections to free at the end of the turn */

/* All packets of a turn are read into this block. It does not change until they were sent. */
static uint8_t block[BLOCK_BYTES];
static size_t  block_used;

/* ---- connections ---- */

static void
watch(Conn *conn, int operation)
{
	struct epoll_event event = {.events = conn->is_blocked ? EPOLLIN | EPOLLOUT : EPOLLIN,
	                            .data.ptr = conn};

	epoll_ctl(epoll_fd, operation, conn->fd, &event);
}

static void
accept_all(void)
{
	const int on = 1;

	for (int fd; (fd = accept4(listen_fd, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC)) >= 0;) {
		Conn *conn = g_new0(Conn, 1);

		conn->fd = fd;
		setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
		watch(conn, EPOLL_CTL_ADD);
	}
}

/* The memory is freed at the end of the turn, as events of this turn may still refer to it. */
static void
close_conn(Conn *conn)
{
	if (conn->is_closed)
		return;
	close(conn->fd);
	conn->is_closed = true;
	g_ptr_array_add(closed, conn);
}

/* Sends the pieces at once. What the socket does not accept is copied to conn->unsent. */
static void
send_now(Conn *conn, const struct iovec *pieces, unsigned n)
{
	struct msghdr message = {.msg_iov = (struct iovec *) pieces, .msg_iovlen = n};
	ssize_t       sent = 0;

	if (conn->is_closed)
		return;
	if (!conn->is_blocked)
		sent = n == 1 ? send(conn->fd, pieces->iov_base, pieces->iov_len, MSG_NOSIGNAL)
		              : sendmsg(conn->fd, &message, MSG_NOSIGNAL);
	if (sent < 0 && errno != EAGAIN) {
		close_conn(conn);
		return;
	}

	size_t skip = (size_t) MAX(sent, 0);

	for (unsigned i = 0; i < n; i++) {
		size_t done = MIN(skip, pieces[i].iov_len);

		skip -= done;
		if (done == pieces[i].iov_len)
			continue;
		if (conn->unsent == NULL)
			conn->unsent = g_byte_array_new();
		g_byte_array_append(conn->unsent, (uint8_t *) pieces[i].iov_base + done,
		                    (guint) (pieces[i].iov_len - done));
	}
	if (conn->unsent != NULL && !conn->is_blocked) {
		conn->is_blocked = true;
		watch(conn, EPOLL_CTL_MOD);
	}
	if (conn->unsent != NULL && conn->unsent->len > MAX_UNSENT_BYTES)
		close_conn(conn);
}

static void
send_unsent(Conn *conn)
{
	ssize_t sent = send(conn->fd, conn->unsent->data, conn->unsent->len, MSG_NOSIGNAL);

	if (sent < 0 && errno != EAGAIN) {
		close_conn(conn);
		return;
	}
	g_byte_array_remove_range(conn->unsent, 0, (guint) MAX(sent, 0));
	if (conn->unsent->len > 0)
		return;
	g_clear_pointer(&conn->unsent, g_byte_array_unref);
	conn->is_blocked = false;
	watch(conn, EPOLL_CTL_MOD);
}

static void
send_collected(Conn *conn)
{
	struct iovec piece = {conn->out->data, conn->out->len};

	if (piece.iov_len > 0)
		send_now(conn, &piece, 1);
	g_byte_array_set_size(conn->out, 0);
}

/* Copies a packet that only this connection receives, to be sent at the end of the turn. */
static void
collect(Conn *conn, const uint8_t *packet, size_t size)
{
	if (conn->out == NULL)
		conn->out = g_byte_array_sized_new(OUT_BYTES);
	if (!conn->is_in_writers) {
		conn->is_in_writers = true;
		g_ptr_array_add(writers, conn);
	}
	if (conn->out->len + size > OUT_BYTES)
		send_collected(conn);
	g_byte_array_append(conn->out, packet, (guint) size);
}

/* ---- topics and filters ---- */

/*
 * Of filters with wildcards only those of the scenario "subscriptions" are known (see
 * src/tools/bench/topics.c): x/+/y, +/x/y and x/y/# after a common prefix, with numbers below SIDE. No
 * two filters of a shape are the same, so that a table has the subscriber of each.
 */
#define SIDE        512
#define LEVEL_BYTES 5u /* a slash and four digits */

enum { PLUS_IN_MIDDLE, PLUS_IN_FRONT, HASH_AT_END, N_SHAPES };

typedef struct {
	const uint8_t *name;
	size_t         size;
	GPtrArray     *subscribers; /* of Conn */
	struct iovec  *pieces;      /* packets in the block, for several subscribers; may be NULL */
	unsigned       n_pieces;
} Topic;

static GHashTable *topics;                                  /* a set of Topic */
static GPtrArray  *published;                               /* topics with pieces */
static Conn       *wildcards[N_SHAPES][SIDE + 1][SIDE + 1]; /* [SIDE] stays empty */
static bool        has_wildcards;

/* The topics of a load differ in their last bytes only. */
static guint
hash_topic(gconstpointer data)
{
	const Topic *topic = data;
	uint64_t     hash = 0;

	for (size_t i = topic->size - MIN(topic->size, 2 * LEVEL_BYTES); i < topic->size; i++)
		hash = hash * 31 + topic->name[i];
	return (guint) hash;
}

static gboolean
is_same_topic(gconstpointer a, gconstpointer b)
{
	const Topic *one = a, *other = b;

	return one->size == other->size && memcmp(one->name, other->name, one->size) == 0;
}

/* The number of the topic level that ends at `end`; SIDE if it is not a number below that. */
static unsigned
read_number(const uint8_t *end)
{
	unsigned number = 0;

	for (const uint8_t *at = end - LEVEL_BYTES + 1; at < end; at++) {
		if (*at < '0' || *at > '9')
			return SIDE;
		number = number * 10 + *at - '0';
	}
	return end[-(int) LEVEL_BYTES] == '/' ? MIN(number, SIDE) : SIDE;
}

/* The table entry for a filter; NULL if it has no wildcard, or an unknown shape. */
static Conn **
find_wildcard(const uint8_t *filter, size_t size)
{
	const uint8_t *end = filter + size;
	unsigned       shape, x, y;

	if (size < 2 + 2 * LEVEL_BYTES)
		return NULL;
	if (memcmp(end - 2, "/#", 2) == 0) {
		shape = HASH_AT_END;
		x = read_number(end - 2 - LEVEL_BYTES);
		y = read_number(end - 2);
	} else if (memcmp(end - LEVEL_BYTES - 2, "/+", 2) == 0) {
		shape = PLUS_IN_MIDDLE;
		x = read_number(end - LEVEL_BYTES - 2);
		y = read_number(end);
	} else if (memcmp(end - 2 * LEVEL_BYTES - 2, "/+", 2) == 0) {
		shape = PLUS_IN_FRONT;
		x = read_number(end - LEVEL_BYTES);
		y = read_number(end);
	} else {
		return NULL;
	}
	return x < SIDE && y < SIDE ? &wildcards[shape][x][y] : NULL;
}

static void
subscribe(Conn *conn, const uint8_t *filter, size_t size)
{
	Conn **wildcard = find_wildcard(filter, size);

	if (wildcard != NULL) {
		*wildcard = conn;
		has_wildcards = true;
		return;
	}

	Topic *topic = g_hash_table_lookup(topics, &(Topic){.name = filter, .size = size});

	if (topic == NULL) {
		topic = g_new0(Topic, 1);
		topic->name = g_memdup2(filter, size);
		topic->size = size;
		topic->subscribers = g_ptr_array_new();
		g_hash_table_add(topics, topic);
	}
	if (!g_ptr_array_find(topic->subscribers, conn, NULL))
		g_ptr_array_add(topic->subscribers, conn);
}

static void
unsubscribe_all(Conn *conn)
{
	GHashTableIter iter;
	gpointer       topic;
	Conn         **all = &wildcards[0][0][0];

	g_hash_table_iter_init(&iter, topics);
	while (g_hash_table_iter_next(&iter, &topic, NULL))
		g_ptr_array_remove_fast(((Topic *) topic)->subscribers, conn);
	for (size_t i = 0; has_wildcards && i < sizeof(wildcards) / sizeof(Conn *); i++)
		if (all[i] == conn)
			all[i] = NULL;
}

/* Sends a topic's packets to each subscriber, directly from the block. */
static void
send_topic(Topic *topic)
{
	for (guint i = 0; topic->n_pieces > 0 && i < topic->subscribers->len; i++)
		send_now(topic->subscribers->pdata[i], topic->pieces, topic->n_pieces);
	topic->n_pieces = 0;
}

static void
add_piece(Topic *topic, uint8_t *packet, size_t size)
{
	struct iovec *last = topic->n_pieces > 0 ? &topic->pieces[topic->n_pieces - 1] : NULL;

	if (last != NULL && (uint8_t *) last->iov_base + last->iov_len == packet) {
		last->iov_len += size;
		return;
	}
	if (topic->pieces == NULL)
		topic->pieces = g_new(struct iovec, MESSAGES_PER_WRITE);
	if (topic->n_pieces == MESSAGES_PER_WRITE)
		send_topic(topic);
	if (topic->n_pieces == 0)
		g_ptr_array_add(published, topic);
	topic->pieces[topic->n_pieces++] = (struct iovec){packet, size};
}

static void
publish(uint8_t *packet, size_t packet_size, const uint8_t *name, size_t size)
{
	Topic *topic = g_hash_table_lookup(topics, &(Topic){.name = name, .size = size});

	if (topic != NULL && topic->subscribers->len > 1)
		add_piece(topic, packet, packet_size);
	else if (topic != NULL && topic->subscribers->len == 1)
		collect(topic->subscribers->pdata[0], packet, packet_size);
	if (!has_wildcards || size <= 3 * LEVEL_BYTES)
		return;

	const uint8_t *end = name + size;
	unsigned       a = read_number(end - 2 * LEVEL_BYTES), b = read_number(end - LEVEL_BYTES);
	unsigned       c = read_number(end);

	Conn *receivers[N_SHAPES] = {wildcards[PLUS_IN_MIDDLE][a][c],
	                             wildcards[PLUS_IN_FRONT][b][c], wildcards[HASH_AT_END][a][b]};

	for (unsigned i = 0; i < N_SHAPES; i++)
		if (receivers[i] != NULL)
			collect(receivers[i], packet, packet_size);
}

/* Sends everything that was published in this turn, and empties the block. */
static void
send_all(void)
{
	for (guint i = 0; i < published->len; i++)
		send_topic(published->pdata[i]);
	g_ptr_array_set_size(published, 0);
	for (guint i = 0; i < writers->len; i++) {
		Conn *conn = writers->pdata[i];

		conn->is_in_writers = false;
		send_collected(conn);
	}
	g_ptr_array_set_size(writers, 0);
	block_used = 0;
}

/* ---- packets ---- */

/* Subscribes to all filters, and grants QoS 0 for each. */
static void
on_subscribe(Conn *conn, const uint8_t *body, const uint8_t *end)
{
	uint8_t  suback[3 + FILTERS_PER_PACKET] = {body[0], body[1]}; /* the packet identifier */
	unsigned length = conn->is_v5 ? 3 : 2;

	body += conn->is_v5 ? 3u + body[2] : 2u;
	for (unsigned n = 0; body < end && n < FILTERS_PER_PACKET; n++, length++) {
		size_t size = (size_t) body[0] << 8 | body[1];

		subscribe(conn, body + 2, size);
		body += 2 + size + 1;
	}

	uint8_t head[] = {0x90, (uint8_t) (length > 0x7F ? length | 0x80 : length),
	                  (uint8_t) (length >> 7)};

	send_now(conn, (struct iovec[]){{head, length > 0x7F ? 3 : 2}, {suback, length}}, 2);
}

static void
on_packet(Conn *conn, uint8_t *packet, size_t size, const uint8_t *body)
{
	static uint8_t connack[] = {0x20, 2, 0, 0}, connack_v5[] = {0x20, 3, 0, 0, 0};
	static uint8_t pong[] = {0xD0, 0};

	switch (packet[0] >> 4) {
	case CONNECT:
		conn->is_v5 = body[6] == 5; /* after the protocol name, "MQTT" */
		if (conn->is_v5)
			send_now(conn, &(struct iovec){connack_v5, sizeof(connack_v5)}, 1);
		else
			send_now(conn, &(struct iovec){connack, sizeof(connack)}, 1);
		break;
	case PUBLISH:
		publish(packet, size, body + 2, (size_t) body[0] << 8 | body[1]);
		break;
	case SUBSCRIBE:
		on_subscribe(conn, body, packet + size);
		break;
	case PINGREQ:
		send_now(conn, &(struct iovec){pong, sizeof(pong)}, 1);
		break;
	default:
		close_conn(conn);
	}
}

/* Returns the size of the first packet, and where its body begins; 0 if that is not known yet. */
static size_t
measure_packet(uint8_t *at, size_t size, const uint8_t **body)
{
	size_t length = 0;

	*body = at;
	for (size_t i = 1; i < MIN(size, 5); i++) {
		length |= (size_t) (at[i] & 0x7F) << 7 * (i - 1);
		if (at[i] < 0x80) {
			*body = at + i + 1;
			return i + 1 + length;
		}
	}
	return 0;
}

/* Reads once into the block, after the start of an incomplete packet from the last read. */
static void
read_packets(Conn *conn)
{
	if (block_used + 2 * READ_BYTES > BLOCK_BYTES)
		send_all();
	if (conn->is_closed)
		return; /* by send_all() */

	uint8_t *at = block + block_used;
	size_t   size = 0;

	if (conn->rest != NULL) {
		size = conn->rest->len;
		memcpy(at, conn->rest->data, size);
		g_clear_pointer(&conn->rest, g_byte_array_unref);
	}

	ssize_t got = recv(conn->fd, at + size, READ_BYTES, 0);

	if (got <= 0) {
		close_conn(conn);
		return;
	}
	size += (size_t) got;
	block_used += size;
	while (!conn->is_closed && size > 0) {
		const uint8_t *body;
		size_t         packet_size = measure_packet(at, size, &body);

		if (packet_size > READ_BYTES) {
			close_conn(conn);
		} else if (packet_size == 0 || packet_size > size) {
			conn->rest = g_byte_array_append(g_byte_array_new(), at, (guint) size);
			return;
		} else {
			on_packet(conn, at, packet_size, body);
			at += packet_size;
			size -= packet_size;
		}
	}
}

/* ---- the loop ---- */

/* Returns false if nothing happened before the timeout. */
static bool
handle_events(int timeout_ms)
{
	struct epoll_event events[EVENTS_PER_WAIT];
	int                n = epoll_wait(epoll_fd, events, EVENTS_PER_WAIT, timeout_ms);

	for (int i = 0; i < n; i++) {
		Conn *conn = events[i].data.ptr;

		if (conn == NULL) {
			accept_all();
			continue;
		}
		if (!conn->is_closed && (events[i].events & EPOLLOUT) != 0 && conn->is_blocked)
			send_unsent(conn);
		if (!conn->is_closed && (events[i].events & ~(uint32_t) EPOLLOUT) != 0)
			read_packets(conn);
	}
	return n > 0;
}

static void
turn(void)
{
	handle_events(-1);
	while (block_used < BLOCK_BYTES / 2 && handle_events(WAIT_FOR_MORE_MS))
		;
	send_all();
	for (guint i = 0; i < closed->len; i++) {
		Conn *conn = closed->pdata[i];

		unsubscribe_all(conn);
		g_clear_pointer(&conn->rest, g_byte_array_unref);
		g_clear_pointer(&conn->unsent, g_byte_array_unref);
		g_clear_pointer(&conn->out, g_byte_array_unref);
		g_free(conn);
	}
	g_ptr_array_set_size(closed, 0);
}

static bool
listen_on(uint16_t port)
{
	struct sockaddr_in address = {.sin_family = AF_INET,
	                              .sin_port = htons(port),
	                              .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
	struct epoll_event event = {.events = EPOLLIN};
	const int          on = 1;

	listen_fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	setsockopt(listen_fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on));
	return bind(listen_fd, (struct sockaddr *) &address, sizeof(address)) == 0 &&
	       listen(listen_fd, SOMAXCONN) == 0 &&
	       epoll_ctl(epoll_fd, EPOLL_CTL_ADD, listen_fd, &event) == 0;
}

int
main(int argc, char **argv)
{
	uint16_t port = (uint16_t) (argc == 2 ? atoi(argv[1]) : 0);

	if (port == 0) {
		fputs("usage: floor PORT\n", stderr);
		return EXIT_FAILURE;
	}
	epoll_fd = epoll_create1(EPOLL_CLOEXEC);
	writers = g_ptr_array_new();
	closed = g_ptr_array_new();
	published = g_ptr_array_new();
	topics = g_hash_table_new(hash_topic, is_same_topic);
	if (!listen_on(port)) {
		perror("floor");
		return EXIT_FAILURE;
	}
	for (;;)
		turn();
}
