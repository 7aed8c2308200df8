/* SPDX-License-Identifier: Apache-2.0 */
/* plan.c - what the command line asks for, with the defaults of the scenario */
#include "tools/bench/plan.h"

#include "mqtt/packet.h"
#include "tools/bench/topics.h"
#include "tools/bench/verify.h"

#include <inttypes.h>
#include <netdb.h>
#include <stdlib.h>

#define DEFAULT_HOST     "127.0.0.1"
#define DEFAULT_PORT     "1883"
#define DEFAULT_TLS_PORT "8883"
#define DEFAULT_WS_PATH  "/mqtt"
#define MAX_CLIENTS 1000000
#define MAX_WINDOW 16384
#define MAX_THREADS 64
#define MAX_MESSAGES (INT64_C(1) << 39)
#define WINDOW_WITH_RATE 100 /* QoS 1 and 2 */

#define NOT_GIVEN G_MININT

/* The options as GLib parses them, before they are checked. */
typedef struct {
	char *address, *pub_address, *sub_address, *mqtt, *pace, *pids;
	char    *cafile, *cert, *key;
	gboolean tls, is_insecure, ws, is_persistent;
	gint  publishers, subscribers, topics, filters, connections, threads, idle, dialing, window,
		qos, size;
	gint64 messages;
	double rate, duration, warmup, patience;
} Given;

/* The name of each scenario, and its defaults. */
static const struct {
	const char *name;
	unsigned    publishers, subscribers, topics, window, qos;
	uint64_t    messages;
} scenarios[N_SCENARIOS] = {
	[SCENARIO_FAN_IN] = {"fan-in", 500, 10, 1, 4, 0, 0},
	[SCENARIO_FAN_OUT] = {"fan-out", 10, 1000, 1, 4, 0, 0},
	[SCENARIO_PAIRS] = {"pairs", 100, 100, 100, 16, 0, 0},
	[SCENARIO_TOPICS] = {"topics", 100, 100, 100000, 16, 0, 0},
	[SCENARIO_SUBSCRIPTIONS] = {"subscriptions", 100, 1000, 100000, 16, 0, 0},
	[SCENARIO_RETAINED] = {"retained", 10, 1, 100000, 100, 1, 0},
	[SCENARIO_BACKLOG] = {"backlog", 10, 10, 1, 100, 1, 1000},
	[SCENARIO_CONNECT] = {"connect", 0, 0, 1, 0, 0, 0},
};

const char *
plan_scenario_name(Scenario scenario)
{
	return scenarios[scenario].name;
}

static bool refuse(GError **error, const char *format, ...) G_GNUC_PRINTF(2, 3);

/* Always returns false. */
static bool
refuse(GError **error, const char *format, ...)
{
	va_list arguments;

	va_start(arguments, format);
	g_autofree char *text = g_strdup_vprintf(format, arguments);
	va_end(arguments);
	g_set_error_literal(error, G_OPTION_ERROR, G_OPTION_ERROR_BAD_VALUE, text);
	return false;
}

/* Stores the number of an option, or `otherwise` if the option was not given. */
static bool
set_number(unsigned *to, const char *option, gint given, unsigned otherwise, unsigned least,
           unsigned most, GError **error)
{
	*to = given == NOT_GIVEN ? otherwise : (unsigned) given;
	if (given == NOT_GIVEN || (given >= (gint) least && given <= (gint) most))
		return true;
	return refuse(error, "--%s: %d is out of range: %u to %u", option, given, least, most);
}

static bool
set_real(double *to, const char *option, double given, double otherwise, double least, double most,
         GError **error)
{
	*to = given == NOT_GIVEN ? otherwise : given;
	if (given == NOT_GIVEN || (given >= least && given <= most)) /* false for NaN */
		return true;
	return refuse(error, "--%s: %g is out of range: %g to %g", option, given, least, most);
}

/* ---- addresses ---- */

/* Resolves "host:port", "[host]:port" or "host". */
static bool
resolve(Endpoint *endpoint, const char *text, const char *default_port, GError **error)
{
	const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
	struct addrinfo      *found;
	const char           *start = text[0] == '[' ? text + 1 : text;
	const char           *end = text[0] == '[' ? strchr(start, ']') : strrchr(start, ':');

	if (end == NULL && text[0] != '[')
		end = start + strlen(start);

	const char      *rest = end != NULL && *end == ']' ? end + 1 : end;
	const char      *port = rest != NULL && *rest == ':' ? rest + 1 : default_port;
	g_autofree char *host = g_strndup(start, end != NULL ? (gsize) (end - start) : 0);

	if (host[0] == '\0' || port[0] == '\0' || (*rest != ':' && *rest != '\0'))
		return refuse(error, "\"%s\" is not an address: host:port", text);

	int failure = getaddrinfo(host, port, &hints, &found);

	if (failure != 0)
		return refuse(error, "\"%s\": %s", text, gai_strerror(failure));
	memcpy(&endpoint->address, found->ai_addr, found->ai_addrlen);
	endpoint->size = found->ai_addrlen;
	endpoint->host = g_steal_pointer(&host);
	freeaddrinfo(found);
	return true;
}

static bool
set_endpoints(Endpoints *endpoints, const char *given, const char *otherwise, bool uses_tls,
              GError **error)
{
	const char *text = given != NULL ? given : otherwise != NULL ? otherwise : DEFAULT_HOST;
	const char *port = uses_tls ? DEFAULT_TLS_PORT : DEFAULT_PORT;
	g_auto(GStrv) parts = g_strsplit(text, ",", -1);

	endpoints->list = g_new0(Endpoint, g_strv_length(parts));
	for (char **part = parts; *part != NULL; part++) {
		if (!resolve(&endpoints->list[endpoints->n++], g_strstrip(*part), port, error))
			return false;
	}
	return true;
}

/* ---- from options to a plan ---- */

static bool
set_scenario(Plan *plan, int argc, char **argv, GError **error)
{
	if (argc != 2)
		return refuse(error, argc < 2 ? "name a scenario" : "name one scenario only");
	for (unsigned i = 0; i < N_SCENARIOS; i++) {
		if (g_str_equal(argv[1], scenarios[i].name)) {
			plan->scenario = (Scenario) i;
			return true;
		}
	}
	return refuse(error, "\"%s\" is not a scenario", argv[1]);
}

static bool
set_topics(Plan *plan, const Given *given, GError **error)
{
	Scenario s = plan->scenario;
	unsigned least = 1, most = MIN(plan->n_publishers, plan->n_subscribers);

	if (s == SCENARIO_TOPICS || s == SCENARIO_SUBSCRIPTIONS || s == SCENARIO_RETAINED)
		most = TOPICS_MAX;
	if (s == SCENARIO_TOPICS)
		least = plan->n_subscribers;
	if (!set_number(&plan->n_topics, "topics", given->topics, MAX(scenarios[s].topics, least),
	                least, most, error))
		return false;
	if (s == SCENARIO_RETAINED && plan->n_topics % plan->n_publishers != 0)
		return refuse(error, "--topics: %u cannot be shared among %u publishers",
		              plan->n_topics, plan->n_publishers);
	return true;
}

static bool
set_clients(Plan *plan, const Given *given, GError **error)
{
	Scenario s = plan->scenario;

	if (s == SCENARIO_CONNECT) {
		plan->n_topics = 1;
		return set_number(&plan->n_connections, "connections", given->connections, 10000, 1,
		                  MAX_CLIENTS, error);
	}
	if (!set_number(&plan->n_publishers, "publishers", given->publishers,
	                scenarios[s].publishers, 1, MAX_CLIENTS, error) ||
	    !set_number(&plan->n_subscribers, "subscribers", given->subscribers,
	                scenarios[s].subscribers, 1, MAX_CLIENTS, error))
		return false;
	if (s == SCENARIO_PAIRS) {
		if (given->subscribers != NOT_GIVEN || given->topics != NOT_GIVEN)
			return refuse(error, "the number of pairs is set with --publishers alone");
		plan->n_subscribers = plan->n_topics = plan->n_publishers;
		return true;
	}
	if (s == SCENARIO_SUBSCRIPTIONS &&
	    !set_number(&plan->n_filters, "filters", given->filters,
	                MAX(200000, plan->n_subscribers), plan->n_subscribers, TOPICS_MAX_FILTERS,
	                error))
		return false;
	return set_topics(plan, given, error);
}

static bool
set_pace(Plan *plan, const char *text, GError **error)
{
	plan->pace = plan->qos == 0 ? PACE_DELIVERED : PACE_ACKNOWLEDGED;
	if (text == NULL)
		return true;
	if (plan->scenario == SCENARIO_BACKLOG || plan->scenario == SCENARIO_RETAINED)
		return refuse(error, "--pace cannot be used with %s",
		              plan_scenario_name(plan->scenario));
	if (g_str_equal(text, "delivered"))
		plan->pace = plan->qos == 0 ? PACE_DELIVERED : PACE_BOTH;
	else if (!g_str_equal(text, "acknowledged") || plan->qos == 0)
		return refuse(error,
		              "--pace: \"%s\" is neither delivered nor, with QoS 1 and 2, "
		              "acknowledged",
		              text);
	return true;
}

static bool
set_messages(Plan *plan, const Given *given, GError **error)
{
	Scenario s = plan->scenario;
	unsigned window = scenarios[s].window, qos, size;

	if (given->mqtt == NULL || g_str_equal(given->mqtt, "3.1.1"))
		plan->protocol = MQTT_V3_1_1;
	else if (g_str_equal(given->mqtt, "5") || g_str_equal(given->mqtt, "5.0"))
		plan->protocol = MQTT_V5;
	else
		return refuse(error, "--mqtt: \"%s\" is neither 3.1.1 nor 5", given->mqtt);
	if (!set_number(&qos, "qos", given->qos, scenarios[s].qos, s == SCENARIO_BACKLOG ? 1 : 0, 2,
	                error) ||
	    !set_number(&size, "size", given->size, 64, PAYLOAD_MIN, PAYLOAD_MAX, error))
		return false;
	plan->qos = (uint8_t) qos;
	plan->payload_size = size;
	if (given->messages != NOT_GIVEN && (given->messages < 1 || given->messages > MAX_MESSAGES))
		return refuse(error, "--messages: %" PRId64 " is out of range: 1 to %" PRId64,
		              given->messages, MAX_MESSAGES);
	plan->n_messages =
		given->messages == NOT_GIVEN ? scenarios[s].messages : (uint64_t) given->messages;
	if (!set_real(&plan->rate, "rate", given->rate, 0, 1e-6, 1e9, error))
		return false;
	if (plan->rate > 0)
		window = qos > 0 ? WINDOW_WITH_RATE : 0;
	/* QoS 1 and 2 need a window, since there are only 65,535 packet identifiers. */
	return set_number(&plan->window, "window", given->window, window, qos > 0 ? 1 : 0,
	                  MAX_WINDOW, error) &&
	       set_pace(plan, given->pace, error);
}

static bool
set_pids(Plan *plan, const char *text, GError **error)
{
	g_auto(GStrv) parts = g_strsplit(text != NULL ? text : "", ",", -1);

	plan->pids = g_new0(int, g_strv_length(parts));
	for (char **part = parts; *part != NULL; part++) {
		guint64 pid;

		if (!g_ascii_string_to_unsigned(*part, 10, 1, G_MAXINT, &pid, NULL))
			return refuse(error, "--pid: \"%s\" is not a process identifier", *part);
		plan->pids[plan->n_pids++] = (int) pid;
	}
	return true;
}

/* As with mosquitto_pub, --cafile alone is enough. */
static bool
set_transport(Plan *plan, const Given *given, GError **error)
{
	if (given->ws && plan->ws_path == NULL)
		plan->ws_path = g_strdup(DEFAULT_WS_PATH);
	if (plan->ws_path != NULL && plan->ws_path[0] != '/')
		return refuse(error, "--ws-path: \"%s\" does not begin with /", plan->ws_path);
	if ((given->cert == NULL) != (given->key == NULL))
		return refuse(error, "--cert and --key are only of use together");
	if (!given->tls && !given->is_insecure && given->cafile == NULL && given->cert == NULL)
		return true;
	plan->tls =
		tls_client_new(given->cafile, given->cert, given->key, given->is_insecure, error);
	return plan->tls != NULL;
}

static bool
set_all(Plan *plan, const Given *given, int argc, char **argv, GError **error)
{
	return set_scenario(plan, argc, argv, error) && set_clients(plan, given, error) &&
	       set_messages(plan, given, error) &&
	       set_number(&plan->n_threads, "threads", given->threads, 1, 1, MAX_THREADS, error) &&
	       set_number(&plan->n_idle, "idle", given->idle, 0, 0, MAX_CLIENTS, error) &&
	       set_number(&plan->n_dialing, "dialing", given->dialing, 100, 1, 10000, error) &&
	       set_real(&plan->duration_s, "duration", given->duration, 5, 0.001, 1e6, error) &&
	       set_real(&plan->warmup_s, "warmup", given->warmup, 1, 0, 1e6, error) &&
	       set_real(&plan->patience_s, "patience", given->patience, 10, 0.001, 1e6, error) &&
	       set_pids(plan, given->pids, error) && set_transport(plan, given, error) &&
	       set_endpoints(&plan->publish_to, given->pub_address, given->address,
	                     plan->tls != NULL, error) &&
	       set_endpoints(&plan->subscribe_at, given->sub_address, given->address,
	                     plan->tls != NULL, error);
}

static void
add_transport_options(GOptionContext *context, Plan *plan, Given *given)
{
	const GOptionEntry entries[] = {
		{"tls", 0, 0, G_OPTION_ARG_NONE, &given->tls, "Connect with TLS", NULL},
		{"cafile", 0, 0, G_OPTION_ARG_FILENAME, &given->cafile,
	         "Authorities that may have signed the broker's certificate (those of the system)",
	         "FILE"},
		{"cert", 0, 0, G_OPTION_ARG_FILENAME, &given->cert, "Certificate of all clients",
	         "FILE"},
		{"key", 0, 0, G_OPTION_ARG_FILENAME, &given->key, "Its key", "FILE"},
		{"insecure", 0, 0, G_OPTION_ARG_NONE, &given->is_insecure,
	         "Accept any certificate of the broker", NULL},
		{"persistent", 0, 0, G_OPTION_ARG_NONE, &given->is_persistent,
	         "Subscribers have persistent sessions", NULL},
		{"ws", 0, 0, G_OPTION_ARG_NONE, &given->ws, "Connect with WebSocket", NULL},
		{"ws-path", 0, 0, G_OPTION_ARG_STRING, &plan->ws_path,
	         "Path of the WebSocket (" DEFAULT_WS_PATH ")", "PATH"},
		{NULL},
	};

	g_option_context_add_main_entries(context, entries, NULL);
}

static bool
read_options(Plan *plan, Given *given, int *argc, char ***argv, GError **error)
{
	gboolean           as_json = FALSE, version = FALSE;
	const GOptionEntry entries[] = {
		{"address", 'a', 0, G_OPTION_ARG_STRING, &given->address,
	         "Brokers; clients connect to them in turn (127.0.0.1:1883)", "HOST:PORT,…"},
		{"pub-address", 0, 0, G_OPTION_ARG_STRING, &given->pub_address,
	         "Brokers for publishers", "HOST:PORT,…"},
		{"sub-address", 0, 0, G_OPTION_ARG_STRING, &given->sub_address,
	         "Brokers for subscribers", "HOST:PORT,…"},
		{"mqtt", 0, 0, G_OPTION_ARG_STRING, &given->mqtt, "MQTT 3.1.1 or 5 (3.1.1)",
	         "VERSION"},
		{"qos", 'q', 0, G_OPTION_ARG_INT, &given->qos, "0, 1 or 2 (0)", "QOS"},
		{"size", 's', 0, G_OPTION_ARG_INT, &given->size, "Size of each payload (64)",
	         "BYTES"},
		{"publishers", 'P', 0, G_OPTION_ARG_INT, &given->publishers, "Number of publishers",
	         "N"},
		{"subscribers", 'S', 0, G_OPTION_ARG_INT, &given->subscribers,
	         "Number of subscribers", "N"},
		{"topics", 'T', 0, G_OPTION_ARG_INT, &given->topics, "Number of topics", "N"},
		{"filters", 'F', 0, G_OPTION_ARG_INT, &given->filters,
	         "Number of filters in the scenario subscriptions", "N"},
		{"connections", 'C', 0, G_OPTION_ARG_INT, &given->connections,
	         "Number of clients in the scenario connect", "N"},
		{"idle", 'i', 0, G_OPTION_ARG_INT, &given->idle,
	         "Number of additional clients that do nothing (0)", "N"},
		{"window", 'w', 0, G_OPTION_ARG_INT, &given->window,
	         "Messages that a publisher may have in flight; 0: no limit", "N"},
		{"pace", 0, 0, G_OPTION_ARG_STRING, &given->pace,
	         "When a message leaves the window: delivered, acknowledged", "WHEN"},
		{"rate", 'r', 0, G_OPTION_ARG_DOUBLE, &given->rate,
	         "Messages per publisher and second (as many as possible)", "N"},
		{"messages", 'n', 0, G_OPTION_ARG_INT64, &given->messages,
	         "Messages per publisher, instead of a duration", "N"},
		{"duration", 'd', 0, G_OPTION_ARG_DOUBLE, &given->duration,
	         "How long to measure (5)", "SECONDS"},
		{"warmup", 0, 0, G_OPTION_ARG_DOUBLE, &given->warmup,
	         "How long to run before measuring (1)", "SECONDS"},
		{"patience", 0, 0, G_OPTION_ARG_DOUBLE, &given->patience,
	         "How long without progress until missing messages are lost (10)", "SECONDS"},
		{"threads", 't', 0, G_OPTION_ARG_INT, &given->threads,
	         "Threads of the load generator (1)", "N"},
		{"dialing", 0, 0, G_OPTION_ARG_INT, &given->dialing,
	         "Clients that may be connecting at the same time (100)", "N"},
		{"username", 'u', 0, G_OPTION_ARG_STRING, &plan->username, "User name", "NAME"},
		{"password", 0, 0, G_OPTION_ARG_STRING, &plan->password, "Password", "PASSWORD"},
		{"pid", 'p', 0, G_OPTION_ARG_STRING, &given->pids,
	         "Processes of the broker, to report their CPU time and memory", "PID,…"},
		{"json", 'j', 0, G_OPTION_ARG_NONE, &as_json, "Report in JSON", NULL},
		{"version", 'V', 0, G_OPTION_ARG_NONE, &version, "Show the version", NULL},
		{NULL},
	};
	g_autoptr(GOptionContext) context = g_option_context_new("SCENARIO");

	g_option_context_set_summary(context,
	                             "Measures an MQTT broker, and verifies what it delivers.\n"
	                             "Scenarios: fan-in, fan-out, pairs, topics, "
	                             "subscriptions, retained, backlog, connect");
	g_option_context_add_main_entries(context, entries, NULL);
	add_transport_options(context, plan, given);
	if (!g_option_context_parse(context, argc, argv, error))
		return false;
	plan->is_persistent = given->is_persistent;
	plan->as_json = as_json;
	plan->show_version = version;
	return true;
}

bool
plan_parse(Plan *plan, int *argc, char ***argv, GError **error)
{
	Given given = {
		.filters = NOT_GIVEN,
		.connections = NOT_GIVEN,
		.publishers = NOT_GIVEN,
		.subscribers = NOT_GIVEN,
		.topics = NOT_GIVEN,
		.threads = NOT_GIVEN,
		.idle = NOT_GIVEN,
		.dialing = NOT_GIVEN,
		.window = NOT_GIVEN,
		.qos = NOT_GIVEN,
		.size = NOT_GIVEN,
		.messages = NOT_GIVEN,
		.rate = NOT_GIVEN,
		.duration = NOT_GIVEN,
		.warmup = NOT_GIVEN,
		.patience = NOT_GIVEN,
	};

	*plan = (Plan){0};

	bool is_valid = read_options(plan, &given, argc, argv, error) &&
	                (plan->show_version || set_all(plan, &given, *argc, *argv, error));

	g_free(given.address);
	g_free(given.pub_address);
	g_free(given.sub_address);
	g_free(given.mqtt);
	g_free(given.pace);
	g_free(given.pids);
	g_free(given.cafile);
	g_free(given.cert);
	g_free(given.key);
	return is_valid;
}

static void
clear_endpoints(Endpoints *endpoints)
{
	for (unsigned i = 0; i < endpoints->n; i++)
		g_free(endpoints->list[i].host);
	g_free(endpoints->list);
}

void
plan_clear(Plan *plan)
{
	clear_endpoints(&plan->publish_to);
	clear_endpoints(&plan->subscribe_at);
	tls_client_free(plan->tls);
	g_free(plan->ws_path);
	g_free(plan->username);
	g_free(plan->password);
	g_free(plan->pids);
	*plan = (Plan){0};
}
