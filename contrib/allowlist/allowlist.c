/* SPDX-License-Identifier: Apache-2.0 */
/* allowlist.c - an example plugin: refuses clients whose identifier is not in a set in Redis */
#include <gio/gio.h>
#include <vibemq/plugin.h>

#define COMMAND "*3\r\n$9\r\nSISMEMBER\r\n$12\r\nmqtt:allowed\r\n$%zu\r\n%s\r\n"
enum { N_THREADS = 16, MAX_WAITING = 64, TIMEOUT_S = 3 };

typedef struct { /* the state of the plugin is an array of these */
	VmqSerial  *serial;
	const char *store;
	_Atomic int n_waiting;
} Thread;

typedef struct {
	Thread   *thread;
	VmqTicket ticket;
	char     *id; /* a copy, because the client may leave at any time */
} Question;

static void /* runs on a thread of the plugin, so it may block */
ask_store(void *data)
{
	g_autofree Question *job = data;
	g_autofree char     *id = job->id, *text = g_strdup_printf(COMMAND, strlen(id), id);
	const char          *store = job->thread->store;
	g_autoptr(GSocketClient) tcp = g_socket_client_new();
	g_autoptr(GIOStream) io = NULL;
	char reply[5] = "";

	g_object_set(tcp, "timeout", TIMEOUT_S, "enable-proxy", FALSE, NULL);
	if (!vmq_stop_is_requested())
		io = G_IO_STREAM(g_socket_client_connect_to_host(tcp, store, 6379, NULL, NULL));
	if (io != NULL && g_output_stream_write_all(g_io_stream_get_output_stream(io), text,
	                                            strlen(text), NULL, NULL, NULL))
		g_input_stream_read_all(g_io_stream_get_input_stream(io), reply, 4, NULL, 0, NULL);
	job->thread->n_waiting--;
	if (g_str_equal(reply, ":1\r\n")) /* VMQ_ALLOW would skip the password check of auth */
		vmq_ticket_answer(job->ticket, VMQ_NEXT, VMQ_REASON_SUCCESS, NULL, NULL);
	else if (g_str_equal(reply, ":0\r\n"))
		vmq_ticket_answer(job->ticket, VMQ_DENY, VMQ_REASON_NOT_AUTHORIZED,
		                  "it is not on the allowlist", NULL);
	else
		vmq_ticket_answer(job->ticket, VMQ_DENY, VMQ_REASON_SERVER_UNAVAILABLE,
		                  "the store of the allowlist does not answer", NULL);
}

static VmqVerdict
on_connect(void *state, VmqConnect *connect, VmqTicket ticket)
{
	Thread *threads = state, *best = threads;

	for (int i = 1; i < N_THREADS; i++)
		best = threads[i].n_waiting < best->n_waiting ? &threads[i] : best;
	if (best->n_waiting >= MAX_WAITING) {
		connect->reason = VMQ_REASON_SERVER_BUSY;
		return VMQ_DENY;
	}
	Question job = {best, ticket, g_strdup(vmq_client_get_id(connect->client))};

	best->n_waiting++;
	vmq_serial_add(best->serial, ask_store, NULL, g_memdup2(&job, sizeof(job)));
	return VMQ_PENDING;
}

static VmqVerdict /* without this hook, auth could not stop the sessions of removed users */
on_review(G_GNUC_UNUSED void *state, G_GNUC_UNUSED const VmqReview *review)
{
	return VMQ_NEXT;
}

static void *
start(G_GNUC_UNUSED VmqHost *host, const VmqConf *conf, G_GNUC_UNUSED GError **error)
{
	Thread *threads = g_new0(Thread, N_THREADS);

	for (int i = 0; i < N_THREADS; i++) {
		threads[i].serial = vmq_serial_new();
		threads[i].store = g_intern_string(vmq_conf_get_string(conf, "store"));
	}
	return threads;
}

static void
stop(void *state)
{
	for (int i = 0; i < N_THREADS; i++)
		vmq_serial_free(((Thread *) state)[i].serial); /* waits for its questions */
	g_free(state);
}

static const VmqOption options[] = {
	{.key = "store", .type = VMQ_OPTION_STRING, .required = true, .help = "HOST:PORT of Redis"},
	VMQ_OPTIONS_END,
};
static const VmqHooks hooks = {VMQ_HOOKS_INIT, .on_connect = on_connect, .on_review = on_review};

VMQ_PLUGIN_DEFINE(allowlist, "Asks Redis at login", options, &hooks, start, stop);
