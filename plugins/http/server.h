/* SPDX-License-Identifier: Apache-2.0 */
/*
 * server.h - HTTP connections: reads requests, and writes answers
 *
 * An Exchange is a connection with the request that is answered on it. It ends when its answer has ended or
 * the client has gone, whichever is first; but see exchange_outlive_client().
 *
 * Owner:   the plugin.        Threads: control.
 */
#pragma once

#include <vibemq/http.h>
#include <vibemq/stream.h>

typedef struct Server   Server;
typedef struct Exchange Exchange;

/* Answers the request at once or later. `request` is valid until the function returns. */
typedef void (*ServerHandler)(void *data, Exchange *exchange, const VmqHttpRequest *request);

/*
 * Looks at the head of a request. 0: its body can only be a form. Otherwise the body may have this
 * many bytes, the handler checks its type and exchange_get_exceeded_limit(), and refusals are JSON.
 */
typedef size_t (*ServerJsonLimit)(void *data, const VmqHttpRequest *request);

#define SERVER_JSON "Content-Type: application/json\r\n"

/* Whether this is the Content-Type, with any parameters. */
bool server_has_type(const VmqHttpRequest *request, const char *wanted);

Server     *server_new(const char *address, ServerHandler handler, ServerJsonLimit get_json_limit,
                       void *data, GError **error);
void        server_add_address(Server *server, const char *address); /* with the same port */
const char *server_get_address(const Server *server);
void        server_free(Server *server); /* accepts NULL */

/* Later connections are encrypted with `tls`, which the server takes over; NULL: they are not. */
void server_set_tls(Server *server, VmqTls *tls);

/* Returns a text with parts of a request, to be freed, in ASCII and unable to imitate a field. */
char *server_escape_for_log(const char *text);

const char *exchange_get_address(const Exchange *exchange); /* of the client */

/* The body of the request: a form, or JSON. It is valid as long as the request. */
VmqBytes exchange_get_form(const Exchange *exchange);

/* Not 0: the body was not read, because it is larger than this. */
size_t exchange_get_exceeded_limit(const Exchange *exchange);

/* Header fields for the next answer, whoever gives it. `fields` is a static string. */
void exchange_add_fields(Exchange *exchange, const char *fields);

/* `status` is "200 OK", for example, and `fields` are header fields, each with its end of line. */
void exchange_answer(Exchange *exchange, const char *status, const char *fields, VmqBytes body);

/* The same, as a short text or as {"error":why}. */
void exchange_refuse(Exchange *exchange, const char *status, const char *fields, const char *why);

/* Makes a refusal of this request {"code":code,"message":why}. `code` is a static string. */
void exchange_set_error_code(Exchange *exchange, const char *code);

/* Answers with 204 No Content. */
void exchange_answer_empty(Exchange *exchange);

/* Before a command is run. True: the server has no room for one, and has answered with 503. */
bool exchange_refuse_if_busy(Exchange *exchange);

/* An answer of unknown length. exchange_write() returns whether there is room for more. */
void exchange_begin(Exchange *exchange, const char *status, const char *fields);
bool exchange_write(Exchange *exchange, VmqBytes part);
void exchange_end(Exchange *exchange);

/*
 * What makes an answer later. There is room again when go_on(work) is called, and free(work) is called when the
 * exchange ends.
 */
void exchange_set_work(Exchange *exchange, void *work, void (*go_on)(void *work),
                       GDestroyNotify free);

/*
 * The work goes on until it has answered, even if the client goes. Meanwhile the exchange counts as a
 * connection, which limits the memory of such work. Only server_free() ends it earlier.
 */
void exchange_outlive_client(Exchange *exchange);
bool exchange_has_lost_client(const Exchange *exchange);

/* Until the answer ends, is_valid() is asked each second. If it says no, the connection is closed. */
typedef bool (*ExchangeGuard)(const char *token, unsigned rights);

void exchange_set_guard(Exchange *exchange, ExchangeGuard is_valid, const char *token);

/*
 * Parks an exchange whose command waits for a device. It then does not count towards the limit of
 * connections, and no timer asks its guard. False: too many are parked, and the server has answered
 * with 503.
 */
bool exchange_park(Exchange *exchange);

/*
 * Call it before the last part of any answer that may be parked. False: the guard has said no, and the
 * exchange has ended.
 */
bool exchange_unpark(Exchange *exchange);

/* Sets the AccessRights that the guard asks for. By default there are none. */
void exchange_require_rights(Exchange *exchange, unsigned rights);
