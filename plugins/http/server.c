/* SPDX-License-Identifier: Apache-2.0 */
/* server.c - HTTP connections */
#include "server.h"

#include "form.h"
#include "strict.h"

#include <internal/control.h>
#include <internal/stream.h>
#include <vibemq/log.h>
#include <vibemq/loop.h>
#include <vibemq/metrics.h>

/* The most connections. Further ones wait in the kernel until one has ended or is idle. */
#define MAX_CONNECTIONS 100

/* A connection is idle after this time without a byte, unless it waits for an answer. */
#define IDLE_MS 1000

/* It also counts as idle if it has been sending a request, or not reading, for this time. */
#define SLOW_MS 5000

/*
 * If no place has become free for STUCK_MS, so many spare connections are accepted. They run no
 * commands, so health checks are answered even while all commands wait for a disk.
 */
#define STUCK_MS   2000
#define MAX_SPARES 20

#define BUSY_STATUS "503 Service Unavailable"
#define BUSY_FIELDS "Retry-After: 1\r\n"
#define BUSY_WHY    "there are too many connections, and nothing was done: try again"

/* How long a client may take to send a request, and to read a part of an answer. */
#define SILENCE_MS 30000

/* There is room for another part of an answer when no more than this is unsent. */
#define UNSENT_BYTES (256 * 1024)

/* See exchange_set_guard(). */
#define GUARD_MS 1000

/* The longest form. */
#define FORM_BYTES (64 * 1024)

struct Server {
	VmqTls       *tls; /* NULL: none */
	VmqAcceptor  *acceptor;
	ServerHandler handler;
	void         *data;
	GPtrArray    *exchanges;
	VmqCounter    requests, refused, closed_full, closed_silent;

	ServerJsonLimit get_json_limit;

	unsigned n_spares;         /* among `exchanges` */
	unsigned n_parked;         /* likewise */
	int64_t  admitted_ms;      /* when the last connection came that is no spare */
	int64_t  crowded_until_ms; /* so long, an answer ends its connection, as others may wait */
};

typedef enum {
	EXCHANGE_WAITS,   /* for a request */
	EXCHANGE_ANSWERS, /* it */
	EXCHANGE_CLOSES,  /* when the client has read everything */
} ExchangeState;

/* See exchange_outlive_client(). */
typedef enum { CLIENT_NEEDED, CLIENT_OPTIONAL, CLIENT_LOST } ClientState;

struct Exchange {
	Server       *server;
	VmqStream    *stream;
	VmqTimer     *silence;
	ExchangeState state;
	int64_t       active_ms;
	uint64_t      n_sent;     /* when `silence` was set */
	bool          is_partial; /* a part of a request has come */
	bool          has_input;  /* on_bytes() has left bytes in the stream */
	bool          is_spare;
	bool          is_parked; /* see exchange_park() */
	VmqBytes      form;

	/* The body of the request. */
	size_t json_limit;  /* see ServerJsonLimit */
	size_t n_checked;   /* bytes of its chunks that are known to be complete */
	bool   was_invited; /* with 100 Continue */
	bool   is_unread;   /* it is larger than `json_limit` */

	/* The answer. */
	bool is_head;    /* without a body */
	bool is_chunked; /* otherwise it ends with the connection */
	bool keeps_open;

	const char *added_fields;
	const char *error_code; /* see exchange_set_error_code(); may be NULL */

	void *work;
	void (*go_on)(void *work);
	GDestroyNotify free_work;
	ClientState    client;

	VmqTimer     *guard;
	char         *token;
	unsigned      rights;
	ExchangeGuard is_valid; /* NULL: this answer has no guard */
};

static void
free_work(Exchange *exchange)
{
	if (exchange->free_work != NULL)
		exchange->free_work(exchange->work);
	exchange_set_work(exchange, NULL, NULL, NULL);
	vmq_timer_stop(exchange->guard);
	exchange->is_valid = NULL;
	g_clear_pointer(&exchange->token, g_free);
}

static void
free_exchange(void *data)
{
	Exchange *exchange = data;

	exchange->server->n_spares -= exchange->is_spare;
	exchange->server->n_parked -= exchange->is_parked;
	free_work(exchange);
	vmq_timer_free(exchange->silence);
	vmq_timer_free(exchange->guard);
	vmq_stream_free(exchange->stream);
	g_free(exchange);
}

static void
close_exchange(Exchange *exchange)
{
	if (exchange->client == CLIENT_NEEDED) {
		g_ptr_array_remove_fast(exchange->server->exchanges, exchange);
		return;
	}
	exchange->client = CLIENT_LOST;
	vmq_stream_set_reading(exchange->stream, false);
}

/* ---- time ---- */

static void
set_silence(Exchange *exchange)
{
	exchange->active_ms = vmq_now_ms();
	exchange->n_sent = vmq_stream_get_sent(exchange->stream);
	vmq_timer_set(exchange->silence, SILENCE_MS);
}

static void
on_silence(void *data)
{
	Exchange *exchange = data;
	bool      has_unsent = vmq_stream_get_unsent(exchange->stream) > 0;
	bool      reads = !has_unsent || vmq_stream_get_sent(exchange->stream) > exchange->n_sent;

	if (reads && (has_unsent || exchange->state == EXCHANGE_ANSWERS)) {
		set_silence(exchange);
		return;
	}
	/* Browsers keep connections for later, and expect that they are closed at some time. */
	if (!reads || exchange->is_partial) {
		vmq_counter_add(exchange->server->closed_silent, 1);
		vmq_warn_limited(10000, "http", "%s: closed, because it %s for %d s",
		                 vmq_stream_get_address(exchange->stream),
		                 reads ? "did not complete its request" : "did not read its answer",
		                 SILENCE_MS / 1000);
	}
	close_exchange(exchange);
}

static void
on_guard(void *data)
{
	Exchange *exchange = data;

	if (exchange->is_valid(exchange->token, exchange->rights))
		vmq_timer_set(exchange->guard, GUARD_MS);
	else
		close_exchange(exchange);
}

void
exchange_set_guard(Exchange *exchange, ExchangeGuard is_valid, const char *token)
{
	g_assert(exchange->state == EXCHANGE_ANSWERS && exchange->is_valid == NULL);
	exchange->is_valid = is_valid;
	exchange->rights = 0;
	exchange->token = g_strdup(token);
	vmq_timer_set(exchange->guard, GUARD_MS);
}

void
exchange_require_rights(Exchange *exchange, unsigned rights)
{
	g_assert(exchange->is_valid != NULL);
	exchange->rights = rights;
}

/* ---- commands that wait ---- */

static bool
is_full(const Server *server)
{
	return server->exchanges->len - server->n_spares - server->n_parked == MAX_CONNECTIONS;
}

bool
exchange_park(Exchange *exchange)
{
	g_assert(exchange->state == EXCHANGE_ANSWERS && !exchange->is_spare);
	if (exchange->server->n_parked == VMQ_MAX_WAITING) {
		exchange_refuse(exchange, BUSY_STATUS, BUSY_FIELDS, VMQ_TOO_MANY_WAITING);
		return false;
	}
	exchange->is_parked = true;
	exchange->server->n_parked++;
	vmq_timer_stop(exchange->guard);
	return true;
}

bool
exchange_unpark(Exchange *exchange)
{
	if (!exchange->is_parked)
		return true;
	if (exchange->is_valid != NULL && !exchange->is_valid(exchange->token, exchange->rights)) {
		close_exchange(exchange);
		return false;
	}
	/* Without a free place, the connection stays parked until it ends with this answer. */
	if (is_full(exchange->server)) {
		exchange->keeps_open = false;
	} else {
		exchange->is_parked = false;
		exchange->server->n_parked--;
	}
	return true;
}

/* ---- answers ---- */

static void
write_text(Exchange *exchange, const char *text)
{
	vmq_stream_write(exchange->stream, vmq_bytes(text));
}

static void
write_head(Exchange *exchange, const char *status, const char *fields, const char *length)
{
	if (exchange->is_spare || vmq_now_ms() < exchange->server->crowded_until_ms)
		exchange->keeps_open = false;

	g_autofree char *head = g_strconcat(
		"HTTP/1.1 ", status, "\r\n", fields, exchange->added_fields, length,
		exchange->keeps_open ? "" : "Connection: close\r\n",
		"Cache-Control: no-store\r\nX-Content-Type-Options: nosniff\r\n\r\n", NULL);

	write_text(exchange, head);
}

void
exchange_add_fields(Exchange *exchange, const char *fields)
{
	exchange->added_fields = fields;
}

/* The next request may have come already: reading again offers it to on_bytes(). */
static void
read_on(const Exchange *exchange)
{
	if (!exchange->has_input)
		return;
	vmq_stream_set_reading(exchange->stream, false);
	vmq_stream_set_reading(exchange->stream, true);
}

static void
end_answer(Exchange *exchange)
{
	free_work(exchange);

	bool is_lost = exchange_has_lost_client(exchange);

	exchange->client = CLIENT_NEEDED;
	if (is_lost) {
		close_exchange(exchange);
		return;
	}
	exchange->state = exchange->keeps_open ? EXCHANGE_WAITS : EXCHANGE_CLOSES;
	set_silence(exchange);
	read_on(exchange);
}

void
exchange_answer(Exchange *exchange, const char *status, const char *fields, VmqBytes body)
{
	char length[64];

	g_snprintf(length, sizeof(length), "Content-Length: %zu\r\n", body.size);
	write_head(exchange, status, fields, length);
	if (!exchange->is_head)
		vmq_stream_write(exchange->stream, body);
	end_answer(exchange);
}

void
exchange_answer_empty(Exchange *exchange)
{
	write_head(exchange, "204 No Content", "", "");
	end_answer(exchange);
}

void
exchange_set_error_code(Exchange *exchange, const char *code)
{
	exchange->error_code = code;
}

char *
server_escape_for_log(const char *text)
{
	g_autofree char *escaped = g_strescape(text, NULL);
	GString         *result = g_string_new(escaped);

	g_string_replace(result, "=", "\\075", 0);
	return g_string_free(result, FALSE);
}

void
exchange_refuse(Exchange *exchange, const char *status, const char *fields, const char *why)
{
	bool             is_json = exchange->json_limit > 0;
	g_autofree char *all = g_strconcat(
		is_json ? SERVER_JSON : "Content-Type: text/plain; charset=utf-8\r\n", fields, NULL);
	g_autoptr(GString) body = g_string_new(is_json ? "{\"error\":" : why);
	g_autofree char *escaped = server_escape_for_log(why);

	if (is_json) {
		if (exchange->error_code != NULL)
			g_string_printf(body,
			                "{\"code\":\"%s\",\"message\":", exchange->error_code);
		strict_quote(body, why);
		g_string_append_c(body, '}');
	}
	vmq_counter_add(exchange->server->refused, 1);
	vmq_debug("http", "%s: %s: %s", vmq_stream_get_address(exchange->stream), status, escaped);
	g_string_append_c(body, '\n');
	exchange_answer(exchange, status, all, vmq_bytes(body->str));
}

void
exchange_begin(Exchange *exchange, const char *status, const char *fields)
{
	/* Or nginx would hold the lines of a trace back until its buffer is full. */
	g_autofree char *all = g_strconcat(fields, "X-Accel-Buffering: no\r\n", NULL);

	write_head(exchange, status, all,
	           exchange->is_chunked ? "Transfer-Encoding: chunked\r\n" : "");
}

bool
exchange_write(Exchange *exchange, VmqBytes part)
{
	char size[32];

	g_snprintf(size, sizeof(size), "%zx\r\n", part.size);
	if (part.size > 0 && !exchange->is_head) { /* an empty chunk would be the end */
		if (exchange->is_chunked)
			write_text(exchange, size);
		vmq_stream_write(exchange->stream, part);
		if (exchange->is_chunked)
			write_text(exchange, "\r\n");
	}
	return vmq_stream_get_unsent(exchange->stream) < UNSENT_BYTES;
}

void
exchange_end(Exchange *exchange)
{
	if (exchange->is_chunked && !exchange->is_head)
		write_text(exchange, "0\r\n\r\n");
	end_answer(exchange);
}

void
exchange_set_work(Exchange *exchange, void *work, void (*go_on)(void *work), GDestroyNotify free)
{
	exchange->work = work;
	exchange->go_on = go_on;
	exchange->free_work = free;
}

void
exchange_outlive_client(Exchange *exchange)
{
	g_assert(exchange->state == EXCHANGE_ANSWERS && exchange->client == CLIENT_NEEDED);
	exchange->client = CLIENT_OPTIONAL;
}

bool
exchange_has_lost_client(const Exchange *exchange)
{
	return exchange->client == CLIENT_LOST;
}

/* ---- requests ---- */

const char *
exchange_get_address(const Exchange *exchange)
{
	return vmq_stream_get_address(exchange->stream);
}

VmqBytes
exchange_get_form(const Exchange *exchange)
{
	return exchange->form;
}

size_t
exchange_get_exceeded_limit(const Exchange *exchange)
{
	return exchange->is_unread ? exchange->json_limit : 0;
}

static size_t
get_body_limit(const Exchange *exchange)
{
	return exchange->json_limit > 0 ? exchange->json_limit : FORM_BYTES;
}

bool
server_has_type(const VmqHttpRequest *request, const char *wanted)
{
	VmqBytes type = {0};

	if (!vmq_http_next_field(request, "Content-Type", &type))
		return false;

	const uint8_t *parameters = memchr(type.data, ';', type.size);

	if (parameters != NULL)
		type.size = (size_t) (parameters - type.data);
	while (type.size > 0 && g_ascii_isspace(type.data[type.size - 1]))
		type.size--;
	return vmq_http_equals_fold(type, wanted);
}

static bool
may_have_body(const Exchange *exchange, const VmqHttpRequest *request)
{
	return exchange->json_limit > 0 ||
	       (vmq_http_equals(request->method, "POST") &&
	        server_has_type(request, "application/x-www-form-urlencoded"));
}

typedef enum { BODY_COMPLETE, BODY_PARTIAL, BODY_MALFORMED, BODY_TOO_LARGE, BODY_NO_FORM } Body;

static Body
read_chunks(Exchange *exchange, const VmqHttpRequest *request, VmqBytes rest, GByteArray *form,
            size_t *size)
{
	VmqBytes coding = {0};

	/* A proxy in front might find another end of such a body (RFC 9112, 6.1). */
	if (!vmq_http_next_field(request, "Transfer-Encoding", &coding) ||
	    !vmq_http_equals_fold(coding, "chunked") || request->is_version_1_0 ||
	    vmq_http_next_field(request, "Transfer-Encoding", &coding) ||
	    vmq_http_next_field(request, "Content-Length", &(VmqBytes){0}))
		return BODY_MALFORMED;
	rest.size = MIN(rest.size, get_body_limit(exchange));

	/* A reload may have lowered the limit. */
	size_t        start = MIN(exchange->n_checked, rest.size);
	VmqHttpResult result =
		form_join_chunks((VmqBytes){rest.data + start, rest.size - start}, form, size);

	exchange->n_checked += *size;
	if (result == VMQ_HTTP_INVALID)
		return BODY_MALFORMED;
	if (result == VMQ_HTTP_NEED_MORE)
		return rest.size == get_body_limit(exchange) ? BODY_TOO_LARGE : BODY_PARTIAL;
	if (start > 0)
		form_join_chunks(rest, g_byte_array_set_size(form, 0), size);
	return form->len == 0 || may_have_body(exchange, request) ? BODY_COMPLETE : BODY_NO_FORM;
}

/* `rest` follows the head. *size is how many of its bytes belong to the request. Chunks go to *joined. */
static Body
read_body(Exchange *exchange, const VmqHttpRequest *request, VmqBytes rest, GByteArray **joined,
          size_t *size)
{
	VmqBytes length = {0};
	guint64  n = 0;

	if (vmq_http_next_field(request, "Transfer-Encoding", &(VmqBytes){0})) {
		*joined = g_byte_array_sized_new(1);
		return read_chunks(exchange, request, rest, *joined, size);
	}
	for (unsigned i = 0; vmq_http_next_field(request, "Content-Length", &length); i++) {
		g_autofree char *text = g_strndup((const char *) length.data, length.size);
		guint64          before = n;

		if (!g_ascii_string_to_unsigned(text, 10, 0, UINT64_MAX, &n, NULL) ||
		    (i > 0 && n != before))
			return BODY_MALFORMED;
	}
	if (n > get_body_limit(exchange))
		return BODY_TOO_LARGE;
	if (n > rest.size)
		return BODY_PARTIAL;
	*size = (size_t) n;
	return n == 0 || may_have_body(exchange, request) ? BODY_COMPLETE : BODY_NO_FORM;
}

static void
refuse_body(Exchange *exchange, Body body)
{
	exchange->keeps_open = false;
	if (body == BODY_MALFORMED)
		exchange_refuse(exchange, "400 Bad Request", "",
		                "a body needs either one Content-Length or well-formed chunks");
	else
		exchange_refuse(
			exchange,
			body == BODY_NO_FORM ? "415 Unsupported Media Type"
					     : "413 Content Too Large",
			"",
			"the arguments belong behind the path, as in /api/kick?client=a, or into a "
			"form (application/x-www-form-urlencoded) of at most 64 KiB; JSON goes to "
			"/api/v1/COMMAND");
}

static void
begin_answer(Exchange *exchange, const VmqHttpRequest *request)
{
	exchange->state = EXCHANGE_ANSWERS;
	exchange->is_partial = exchange->was_invited = false;
	exchange->n_checked = 0;
	exchange->added_fields = "";
	exchange->error_code = NULL;
	exchange->is_head = vmq_http_equals(request->method, "HEAD");
	exchange->is_chunked = !request->is_version_1_0;
	exchange->keeps_open =
		!request->is_version_1_0 && !vmq_http_has_token(request, "Connection", "close");
	set_silence(exchange);
	vmq_counter_add(exchange->server->requests, 1);
}

bool
exchange_refuse_if_busy(Exchange *exchange)
{
	if (!exchange->is_spare)
		return false;
	vmq_warn_limited(10000, "http", "%s: refused with 503, because %d connections are busy",
	                 vmq_stream_get_address(exchange->stream), MAX_CONNECTIONS);
	exchange_refuse(exchange, BUSY_STATUS, BUSY_FIELDS, BUSY_WHY);
	return true;
}

/* Some clients wait for this before they send a body. */
static void
invite_body(Exchange *exchange, const VmqHttpRequest *request)
{
	if (!exchange->was_invited && !request->is_version_1_0 &&
	    vmq_http_has_token(request, "Expect", "100-continue"))
		write_text(exchange, "HTTP/1.1 100 Continue\r\n\r\n");
	exchange->was_invited = true;
}

/* Returns how many bytes the first request has; 0: it is not complete. */
static size_t
take_request(Exchange *exchange, VmqBytes bytes)
{
	VmqHttpRequest request;
	size_t         size = 0, body_size = 0;

	exchange->json_limit = 0;
	switch (vmq_http_parse(bytes, &request, &size)) {
	case VMQ_HTTP_NEED_MORE:
		exchange->is_partial = bytes.size > 0;
		return 0;
	case VMQ_HTTP_INVALID:
		request = (VmqHttpRequest){.is_version_1_0 = true};
		begin_answer(exchange, &request);
		exchange_refuse(
			exchange, "400 Bad Request", "",
			"this is not a request of HTTP/1.1, or its head has more than 8 KiB");
		return bytes.size;
	case VMQ_HTTP_COMPLETE:
		break;
	}
	exchange->json_limit = exchange->server->get_json_limit(exchange->server->data, &request);

	g_autoptr(GByteArray) joined = NULL;
	VmqBytes rest = {bytes.data + size, bytes.size - size};
	Body     body = read_body(exchange, &request, rest, &joined, &body_size);

	if (body == BODY_PARTIAL) {
		exchange->is_partial = true;
		invite_body(exchange, &request);
		return 0;
	}
	begin_answer(exchange, &request);
	if (body == BODY_TOO_LARGE && exchange->json_limit > 0) {
		exchange->is_unread = true;
		exchange->keeps_open = false;
	} else if (body != BODY_COMPLETE) {
		refuse_body(exchange, body);
		return size;
	}
	exchange->form = joined != NULL ? (VmqBytes){joined->data, joined->len}
	                                : (VmqBytes){rest.data, body_size};
	exchange->server->handler(exchange->server->data, exchange, &request);
	exchange->form = (VmqBytes){0};
	return size + body_size;
}

/* A client that does not read its answers gets no more of them. */
static bool
can_answer(const Exchange *exchange)
{
	return exchange->state == EXCHANGE_WAITS &&
	       vmq_stream_get_unsent(exchange->stream) < UNSENT_BYTES;
}

static size_t
on_bytes(void *data, VmqBytes bytes)
{
	Exchange *exchange = data;
	size_t    used = 0, size = 1;

	while (can_answer(exchange) && used < bytes.size && size > 0) {
		size = take_request(exchange, (VmqBytes){bytes.data + used, bytes.size - used});
		used += size;
	}
	exchange->has_input = used < bytes.size;
	if (exchange->state == EXCHANGE_CLOSES)
		return bytes.size;
	if (bytes.size - used > VMQ_HTTP_HEAD_MAX + get_body_limit(exchange) ||
	    (bytes.size - used > VMQ_HTTP_HEAD_MAX && exchange->state == EXCHANGE_ANSWERS)) {
		vmq_counter_add(exchange->server->refused, 1);
		vmq_warn_limited(
			10000, "http",
			"%s: closed, because it sends requests and does not wait for answers",
			vmq_stream_get_address(exchange->stream));
		close_exchange(exchange);
		return 0;
	}
	return used;
}

static void
on_drained(void *data)
{
	Exchange *exchange = data;

	/* A client that still sends would get a reset, and not the answer. on_silence() ends it. */
	if (exchange->is_unread)
		return;
	if (exchange->state == EXCHANGE_CLOSES)
		close_exchange(exchange);
	else if (exchange->go_on != NULL)
		exchange->go_on(exchange->work);
	else
		read_on(exchange);
}

static void
on_closed(void *data, const char *why)
{
	(void) why;
	close_exchange(data);
}

/* ---- connections ---- */

static int64_t
get_idle_ms(const Exchange *exchange)
{
	bool    has_unsent = vmq_stream_get_unsent(exchange->stream) > 0;
	int64_t age_ms = vmq_now_ms() - exchange->active_ms;

	/* Closing it would not free a place. */
	if (exchange->client != CLIENT_NEEDED || exchange->is_parked)
		return 0;
	if (age_ms >= SLOW_MS && (exchange->is_partial || exchange->is_unread || has_unsent))
		return age_ms;
	return exchange->state == EXCHANGE_ANSWERS ? 0 : vmq_stream_get_idle_ms(exchange->stream);
}

/* NULL: none is idle. */
static Exchange *
find_idlest(const Server *server)
{
	Exchange *found = NULL;
	int64_t   longest_ms = IDLE_MS - 1;

	for (unsigned i = 0; i < server->exchanges->len; i++) {
		int64_t idle_ms = get_idle_ms(server->exchanges->pdata[i]);

		if (idle_ms > longest_ms) {
			longest_ms = idle_ms;
			found = server->exchanges->pdata[i];
		}
	}
	return found;
}

static void
close_idle(Exchange *exchange)
{
	vmq_counter_add(exchange->server->closed_full, 1);
	vmq_warn_limited(10000, "http", "%s: closed, because there are more than %d connections",
	                 vmq_stream_get_address(exchange->stream), MAX_CONNECTIONS);

	/* Clients expect a connection to end between two requests, but not before the first one. */
	if (exchange->state == EXCHANGE_WAITS && (exchange->is_partial || exchange->n_sent == 0)) {
		begin_answer(exchange, &(VmqHttpRequest){.is_version_1_0 = true});
		exchange_refuse(exchange, BUSY_STATUS, BUSY_FIELDS, BUSY_WHY);
		vmq_stream_flush(exchange->stream);
	}
	close_exchange(exchange);
}

static bool
has_room(void *data)
{
	Server *server = data;

	if (!is_full(server) || find_idlest(server) != NULL)
		return true;
	server->crowded_until_ms = vmq_now_ms() + IDLE_MS;
	return vmq_now_ms() - server->admitted_ms > STUCK_MS && server->n_spares < MAX_SPARES;
}

static void
on_stream(VmqStream *stream, void *data)
{
	static const VmqStreamEvents events = {
		.on_bytes = on_bytes, .on_closed = on_closed, .on_drained = on_drained};

	Server   *server = data;
	Exchange *exchange = g_new0(Exchange, 1);
	Exchange *idlest = is_full(server) ? find_idlest(server) : NULL;

	if (idlest != NULL)
		close_idle(idlest);
	exchange->is_spare = is_full(server);
	if (exchange->is_spare)
		server->n_spares++;
	else
		server->admitted_ms = vmq_now_ms();
	exchange->server = server;
	exchange->stream = stream;
	exchange->silence = vmq_timer_new(on_silence, exchange);
	exchange->guard = vmq_timer_new(on_guard, exchange);
	vmq_stream_set_events(stream, &events, exchange);
	if (server->tls != NULL)
		vmq_stream_start_tls(stream, server->tls, VMQ_TLS_ACCEPT);
	g_ptr_array_add(server->exchanges, exchange);
	set_silence(exchange);
}

Server *
server_new(const char *address, ServerHandler handler, ServerJsonLimit get_json_limit, void *data,
           GError **error)
{
	Server      *server = g_new0(Server, 1);
	VmqAcceptor *acceptor = vmq_acceptor_new(address, on_stream, server, error);

	if (acceptor == NULL) {
		g_free(server);
		return NULL;
	}
	vmq_acceptor_set_gate(acceptor, has_room);
	server->acceptor = acceptor;
	server->handler = handler;
	server->get_json_limit = get_json_limit;
	server->data = data;
	server->exchanges = g_ptr_array_new_with_free_func(free_exchange);
	server->requests = vmq_counter_register("vibemq_http_requests_total", "HTTP requests");
	server->refused = vmq_counter_register("vibemq_http_refused_total",
	                                       "HTTP requests that were wrong or not allowed");
	server->closed_full =
		vmq_counter_register("vibemq_http_closed_full_total",
	                             "HTTP connections closed because there were too many");
	server->closed_silent = vmq_counter_register(
		"vibemq_http_closed_silent_total",
		"HTTP connections closed because the client did not send or read for 30 s");
	return server;
}

void
server_add_address(Server *server, const char *address)
{
	vmq_acceptor_add_address(server->acceptor, address);
	vmq_acceptor_set_gate(server->acceptor, has_room);
}

const char *
server_get_address(const Server *server)
{
	return vmq_acceptor_get_address(server->acceptor);
}

void
server_set_tls(Server *server, VmqTls *tls)
{
	vmq_tls_free(server->tls);
	server->tls = tls;
}

void
server_free(Server *server)
{
	if (server == NULL)
		return;
	vmq_acceptor_free(server->acceptor);
	g_ptr_array_unref(server->exchanges);
	vmq_tls_free(server->tls);
	g_free(server);
}
