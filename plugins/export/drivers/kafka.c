/* SPDX-License-Identifier: Apache-2.0 */
/*
 * kafka.c - the driver that makes one record of each message
 *
 * librdkafka has only the present batch, and repeats it in order. A failure ends the producer.
 *
 * When the server refuses a set of records, librdkafka goes on with the next set of that partition. So it
 * is given no more than fits into one set, and sends nothing until it has all of that.
 */
#include "common/driver.h"

#include <librdkafka/rdkafka.h>
#include <vibemq/broker.h>
#include <vibemq/log.h>

#define ERROR_SIZE  512
#define METADATA_MS 1000

#define SET_BYTES    990000 /* below the defaults of batch.size and of the server's limit */
#define RECORD_BYTES 90     /* besides its key, its value and the topic in its header */

/* Kafka 4 by default refuses records that are further ahead (message.timestamp.after.max.ms). */
#define USUAL_AHEAD_MS 3600000

/* How long the bounds of a TimeWindow last. Kafka logs an error for each request that it refuses. */
#define REMEMBER_MS 60000

/* The first margin of narrow_window() is the distance from now, divided by this. */
#define FIRST_DIVISOR 8

/*
 * RD_KAFKA_RESP_ERR__INVALID_DIFFERENT_RECORD, which older headers lack. Newer versions of librdkafka
 * report it for the good records of a refused set.
 */
#define ERR_DIFFERENT_RECORD (-138)

/*
 * A record has its payload's time if that lies between these bounds, and otherwise its time of arrival.
 * The bounds keep their distance from the present, as the server's limits do. They are dropped after
 * REMEMBER_MS, so that a server that takes the time again gets it.
 */
typedef struct {
	int64_t after_ms, before_ms;
	int     past_divisor, future_divisor; /* for the next margins */
	int64_t moved_ms;                     /* the time to which the bounds belong */
	int64_t refused_ms; /* of the last refusal; 0: the next batch has no bounds */
} TimeWindow;

typedef struct {
	TimeWindow           window;
	rd_kafka_t          *producer;
	rd_kafka_topic_t    *topic;
	rd_kafka_resp_err_t *reports; /* one for each item of the batch */
	unsigned             n_awaited;
	char                 trouble[ERROR_SIZE]; /* the last one of a connection */
	bool                 is_hopeless;
} Kafka;

static void
on_report(rd_kafka_t *producer, const rd_kafka_message_t *message, void *data)
{
	Kafka *kafka = data;

	(void) producer;
	*(rd_kafka_resp_err_t *) message->_private = message->err;
	kafka->n_awaited--;
}

static bool
repeats_nonce(rd_kafka_t *producer)
{
	char   mechanism[32] = "";
	size_t size = sizeof(mechanism);

	rd_kafka_conf_get(rd_kafka_conf(producer), "sasl.mechanisms", mechanism, &size);
	return rd_kafka_version() < 0x02060100 && g_str_has_prefix(mechanism, "SCRAM");
}

/* Kafka answers a wrong nonce like a wrong password. */
static void
on_error(rd_kafka_t *producer, int code, const char *reason, void *data)
{
	Kafka *kafka = data;

	if (code == RD_KAFKA_RESP_ERR__AUTHENTICATION && repeats_nonce(producer))
		g_snprintf(
			kafka->trouble, sizeof(kafka->trouble),
			"Kafka 4 refuses the SCRAM of librdkafka before 2.6.1, and this is %s; if "
			"the password is right, upgrade it or use PLAIN with TLS: %s",
			rd_kafka_version_str(), reason);
	else if (code != RD_KAFKA_RESP_ERR__ALL_BROKERS_DOWN || *kafka->trouble == '\0')
		g_strlcpy(kafka->trouble, reason, sizeof(kafka->trouble));
	if (code == RD_KAFKA_RESP_ERR__ALL_BROKERS_DOWN || code == RD_KAFKA_RESP_ERR__FATAL)
		kafka->is_hopeless = true;
}

static bool
set(rd_kafka_conf_t *conf, const char *name, const char *value, char *error)
{
	return value == NULL ||
	       rd_kafka_conf_set(conf, name, value, error, ERROR_SIZE) == RD_KAFKA_CONF_OK;
}

static bool
keeps_idempotence(const Settings *settings)
{
	for (char **extra = settings->extras; *extra != NULL; extra++)
		if (g_regex_match_simple("^enable.idempotence=[f0]", *extra, G_REGEX_CASELESS, 0))
			return false;
	return true;
}

/* NULL with a text in `error`. */
static rd_kafka_conf_t *
configure(const Settings *settings, char *error)
{
	static const char *const protocols[2][2] = {{"plaintext", "ssl"},
	                                            {"sasl_plaintext", "sasl_ssl"}};
	bool                     has_user = settings->username != NULL, is_good = true;
	rd_kafka_conf_t         *conf = rd_kafka_conf_new();

	const char *pairs[][2] = {
		{"bootstrap.servers", settings->target},
		{"client.id", "vibemq"},
		{"enable.idempotence", "true"},
		{"max.in.flight", keeps_idempotence(settings) ? "5" : "1"},
		{"linger.ms", "900"},
		{"batch.num.messages", "1000000"},
		{"partitioner", "murmur2_random"}, /* as in Java */
		{"message.timeout.ms", "0"},
		{"message.max.bytes", "67108864"}, /* the server decides */
		{"security.protocol", protocols[has_user][settings->has_tls]},
		{"ssl.endpoint.identification.algorithm", "https"},
		{"ssl.ca.location", settings->ca_file},
		{"ssl.certificate.location", settings->cert},
		{"ssl.key.location", settings->key},
		{"sasl.mechanism", has_user ? "PLAIN" : NULL},
		{"sasl.username", settings->username},
		{"sasl.password", settings->password},
	};

	for (unsigned i = 0; is_good && i < G_N_ELEMENTS(pairs); i++)
		is_good = set(conf, pairs[i][0], pairs[i][1], error);
	for (char **extra = settings->extras; is_good && *extra != NULL; extra++) {
		g_auto(GStrv) pair = g_strsplit(*extra, "=", 2);

		is_good = set(conf, pair[0], pair[1], error);
	}
	if (is_good)
		return conf;
	rd_kafka_conf_destroy(conf);
	return NULL;
}

static bool
open_producer(Kafka *kafka, const Settings *settings)
{
	rd_kafka_conf_t *conf = configure(settings, kafka->trouble);

	if (conf == NULL)
		return false;
	rd_kafka_conf_set_opaque(conf, kafka);
	rd_kafka_conf_set_dr_msg_cb(conf, on_report);
	rd_kafka_conf_set_error_cb(conf, on_error);
	rd_kafka_conf_set_log_cb(conf, NULL);
	kafka->producer = rd_kafka_new(RD_KAFKA_PRODUCER, conf, kafka->trouble, ERROR_SIZE);
	if (kafka->producer == NULL) {
		rd_kafka_conf_destroy(conf);
		return false;
	}
	kafka->topic = rd_kafka_topic_new(kafka->producer, settings->destination, NULL);
	if (kafka->topic == NULL)
		g_strlcpy(kafka->trouble, rd_kafka_err2str(rd_kafka_last_error()), ERROR_SIZE);
	return kafka->topic != NULL;
}

static void
kafka_close(void *state)
{
	Kafka *kafka = state;

	if (kafka->producer != NULL) {
		rd_kafka_purge(kafka->producer, RD_KAFKA_PURGE_F_QUEUE | RD_KAFKA_PURGE_F_INFLIGHT);
		rd_kafka_poll(kafka->producer, 0);
		g_clear_pointer(&kafka->topic, rd_kafka_topic_destroy);
		rd_kafka_destroy(kafka->producer);
	}
	g_free(kafka->reports);
	g_free(kafka);
}

static int64_t
choose_time_ms(const TimeWindow *window, const Settings *settings, Item *item)
{
	int64_t time_ms = (int64_t) (item_get_time_ns(item, &settings->time) / 1000000);

	item->is_time_refused =
		!item->lacks_time && (time_ms <= window->after_ms || time_ms >= window->before_ms);
	return item->is_time_refused ? (int64_t) (item->time_ns / 1000000) : time_ms;
}

static rd_kafka_headers_t *
make_headers(const Item *item)
{
	rd_kafka_headers_t *headers = rd_kafka_headers_new(2);
	MqttProperty        one;

	rd_kafka_header_add(headers, "id", -1, item->id, VMQ_TAP_ID_SIZE);
	rd_kafka_header_add(headers, "topic", -1, item->topic.data, (ssize_t) item->topic.size);
	for (VmqBytes rest = item_get_headers(item); mqtt_property_next(&rest, &one);)
		rd_kafka_header_add(headers, (const char *) one.name.data, (ssize_t) one.name.size,
		                    one.value.data, (ssize_t) one.value.size);
	return headers;
}

/* False: it has to wait for the next batch, or `report` says why librdkafka does not take it. */
static bool
produce(Kafka *kafka, const Settings *settings, Item *item, rd_kafka_resp_err_t *report,
        size_t *bytes)
{
	g_autoptr(GString) value = g_string_new(NULL);
	VmqBytes key = item_get_key(item, settings->is_keyed_by_topic);

	if (settings->sends_bare_payload)
		text_append(value, item->payload);
	else
		item_append_event(item, &settings->time, value);
	*bytes += RECORD_BYTES + key.size + value->len + item->topic.size;
	if (*bytes > SET_BYTES && kafka->n_awaited > 0)
		return false;

	rd_kafka_headers_t *headers = make_headers(item);

	*report = rd_kafka_producev(
		kafka->producer, RD_KAFKA_V_RKT(kafka->topic),
		RD_KAFKA_V_MSGFLAGS(RD_KAFKA_MSG_F_COPY), RD_KAFKA_V_KEY(key.data, key.size),
		RD_KAFKA_V_VALUE(value->str, value->len),
		RD_KAFKA_V_TIMESTAMP(choose_time_ms(&kafka->window, settings, item)),
		RD_KAFKA_V_HEADERS(headers), RD_KAFKA_V_OPAQUE(report), RD_KAFKA_V_END);
	if (*report != RD_KAFKA_RESP_ERR_NO_ERROR) {
		rd_kafka_headers_destroy(headers); /* Only a record that was taken owns them. */
		return false;
	}
	*report = RD_KAFKA_RESP_ERR__IN_PROGRESS;
	kafka->n_awaited++;
	return true;
}

static bool
is_too_large(rd_kafka_resp_err_t code)
{
	return code == RD_KAFKA_RESP_ERR_MSG_SIZE_TOO_LARGE ||
	       code == RD_KAFKA_RESP_ERR_RECORD_LIST_TOO_LARGE;
}

static bool
blames_record(rd_kafka_resp_err_t code)
{
	return is_too_large(code) || code == RD_KAFKA_RESP_ERR_INVALID_RECORD ||
	       code == RD_KAFKA_RESP_ERR_INVALID_TIMESTAMP || (int) code == ERR_DIFFERENT_RECORD;
}

/* Behind a failure, the records of its key are sent again, so that the last is still the newest. */
static void
mark_taken(const Kafka *kafka, const Settings *settings, Item **items, unsigned n)
{
	g_autoptr(GHashTable) failed = g_hash_table_new(NULL, NULL);

	for (unsigned i = 0; i < n; i++) {
		void *key = GUINT_TO_POINTER(item_hash_key(items[i], settings->is_keyed_by_topic));

		if (kafka->reports[i] != RD_KAFKA_RESP_ERR_NO_ERROR)
			g_hash_table_add(failed, key);
		else if (!g_hash_table_contains(failed, key))
			items[i]->fate = FATE_TAKEN;
	}
}

/* The server refuses records together, so only one that fails alone is known to be bad. */
static SendResult
read_reports(Kafka *kafka, Attempt *attempt, Item **items, unsigned n)
{
	unsigned first = 0;

	mark_taken(kafka, attempt->settings, items, n);
	while (first < n && items[first]->fate == FATE_TAKEN)
		first++;
	if (kafka->is_hopeless || (kafka->n_awaited > 0 && *kafka->trouble != '\0'))
		return attempt_fail(attempt, "%s", kafka->trouble);
	if (kafka->n_awaited > 0)
		return attempt_fail(attempt, "Kafka has not confirmed the records (timeout); check "
		                             "that the topic exists and has enough replicas");
	if (first == n)
		return SEND_TAKEN;
	attempt_fail(attempt, "%s", rd_kafka_err2str(kafka->reports[first]));
	attempt->was_too_much = n > 1 && is_too_large(kafka->reports[first]);
	return blames_record(kafka->reports[first]) ? SEND_REFUSED : SEND_FAILED;
}

/* This wait cannot be interrupted, so it is short, and a late answer counts as a good one. */
static SendResult
probe_topic(Kafka *kafka, Attempt *attempt)
{
	const char                *name = attempt->settings->destination;
	const rd_kafka_metadata_t *found;
	SendResult                 result = SEND_TAKEN;

	if (rd_kafka_metadata(kafka->producer, false, kafka->topic, &found, METADATA_MS) ==
	    RD_KAFKA_RESP_ERR_NO_ERROR) {
		if (found->topic_cnt > 0 && found->topics->err != RD_KAFKA_RESP_ERR_NO_ERROR)
			result = attempt_fail(attempt, "the topic %s: %s", name,
			                      rd_kafka_err2str(found->topics->err));
		rd_kafka_metadata_destroy(found);
	}
	return result;
}

static SendResult
probe(Kafka *kafka, Attempt *attempt)
{
	while (!kafka->is_hopeless && !attempt_is_over(attempt)) {
		char *cluster = rd_kafka_clusterid(kafka->producer, 0);

		if (cluster != NULL) {
			rd_kafka_mem_free(kafka->producer, cluster);
			return probe_topic(kafka, attempt);
		}
		if (rd_kafka_controllerid(kafka->producer, 0) >= 0)
			return probe_topic(kafka, attempt);
		rd_kafka_poll(kafka->producer, ATTEMPT_POLL_MS);
	}
	return *kafka->trouble != '\0' ? attempt_fail(attempt, "%s", kafka->trouble) : SEND_FAILED;
}

/* If several records of a set have a bad time, newer versions of librdkafka only call them invalid. */
static bool
may_blame_time(rd_kafka_resp_err_t code, unsigned n_records)
{
	return code == RD_KAFKA_RESP_ERR_INVALID_TIMESTAMP ||
	       (code == RD_KAFKA_RESP_ERR_INVALID_RECORD && n_records > 1);
}

/*
 * Excludes the most extreme time of the refused records from the window. Returns false if none is left.
 *
 * The server refuses a whole set for one time, and does not tell its limits. Times in the future are
 * excluded first. If the set is refused without any of them, its oldest time is to blame, and they get
 * another try. Each step also excludes a margin that doubles, which bounds the number of requests.
 */
static bool
narrow_window(Kafka *kafka, const Settings *settings, Item **items, unsigned n)
{
	TimeWindow *window = &kafka->window;
	int64_t     now_ms = g_get_real_time() / 1000, oldest_ms = INT64_MAX, latest_ms = 0;

	for (unsigned i = 0; i < n && settings->time.name != NULL; i++) {
		if (!may_blame_time(kafka->reports[i], n) || items[i]->lacks_time ||
		    items[i]->is_time_refused)
			continue;

		int64_t time_ms = choose_time_ms(window, settings, items[i]);

		oldest_ms = MIN(oldest_ms, time_ms);
		latest_ms = MAX(latest_ms, time_ms);
	}
	if (latest_ms == 0)
		return false;
	window->refused_ms = now_ms;
	if (latest_ms > now_ms) {
		window->before_ms = latest_ms - (latest_ms - now_ms) / window->future_divisor;
		window->future_divisor = MAX(window->future_divisor / 2, 1);
		if (latest_ms > now_ms + USUAL_AHEAD_MS)
			window->before_ms = MAX(window->before_ms, now_ms + USUAL_AHEAD_MS);
	} else {
		window->after_ms = oldest_ms + (now_ms - oldest_ms) / window->past_divisor;
		window->past_divisor = MAX(window->past_divisor / 2, 2); /* good clocks are past */
		window->before_ms = INT64_MAX;
		window->future_divisor = FIRST_DIVISOR;
	}
	return true;
}

/* Prepares the window for a new batch. */
static void
move_window(TimeWindow *window, int64_t now_ms)
{
	if (now_ms < window->refused_ms || now_ms - window->refused_ms >= REMEMBER_MS)
		*window = (TimeWindow){.after_ms = INT64_MIN, .before_ms = INT64_MAX};
	if (window->after_ms != INT64_MIN)
		window->after_ms += now_ms - window->moved_ms;
	if (window->before_ms != INT64_MAX)
		window->before_ms += now_ms - window->moved_ms;
	window->moved_ms = now_ms;
	window->past_divisor = window->future_divisor = FIRST_DIVISOR;
}

/* Sends the open items that fit into one set, and waits. Returns the index of the first that is left. */
static unsigned
send_set(Kafka *kafka, Attempt *attempt, Item **items, unsigned n)
{
	unsigned n_given = 0;
	size_t   bytes = 0;

	while (n_given < n && (items[n_given]->fate == FATE_TAKEN ||
	                       produce(kafka, attempt->settings, items[n_given],
	                               &kafka->reports[n_given], &bytes)))
		n_given++;
	while (kafka->n_awaited > 0 && !kafka->is_hopeless && !attempt_is_over(attempt)) {
		unsigned n_awaited = kafka->n_awaited;

		rd_kafka_flush(kafka->producer, ATTEMPT_POLL_MS);
		if (kafka->n_awaited < n_awaited)
			attempt_extend(attempt);
	}
	return n_given;
}

static SendResult
send_records(Kafka *kafka, Attempt *attempt, Item **items, unsigned n)
{
	unsigned   n_given = n;
	SendResult result;

	kafka->reports = g_renew(rd_kafka_resp_err_t, kafka->reports, n);
	move_window(&kafka->window, g_get_real_time() / 1000);
	do {
		n_given = send_set(kafka, attempt, items, n_given);
		result = read_reports(kafka, attempt, items, MAX(n_given, 1));
	} while (result == SEND_REFUSED && narrow_window(kafka, attempt->settings, items, n_given));
	if (result != SEND_TAKEN) /* so the times may not have been to blame */
		kafka->window.refused_ms = 0;
	return result == SEND_TAKEN && n_given < n ? SEND_AGAIN : result;
}

static SendResult
kafka_send(void **state, Attempt *attempt, Item **items, unsigned n)
{
	Kafka *kafka = *state;

	if (kafka == NULL) {
		*state = kafka = g_new0(Kafka, 1);
		if (!open_producer(kafka, attempt->settings))
			return attempt_fail(attempt, "%s", kafka->trouble);
		/* Records that come before the partitions are known could be split into several sets. */
		if (n > 0 && probe(kafka, attempt) != SEND_TAKEN)
			return SEND_FAILED;
	} else { /* what has happened between two batches may be long over */
		rd_kafka_poll(kafka->producer, 0);
		kafka->is_hopeless = false;
	}
	*kafka->trouble = '\0';
	return n > 0 ? send_records(kafka, attempt, items, n) : probe(kafka, attempt);
}

static const char *
find_fault(Settings *settings)
{
	if (!g_regex_match_simple("^[][\\w.:-]+(, ?[][\\w.:-]+)*$", settings->target, 0, 0))
		return "kafka: write HOST:PORT, or several with commas; for TLS, set tls: true";
	if (!g_regex_match_simple("\\A[A-Za-z0-9._-]+\\z", settings->destination, 0, 0))
		return "kafka_topic: use only letters, digits, \".\", \"_\" and \"-\"";
	if ((settings->username != NULL) != (settings->password != NULL))
		return "set both username and password_file, or neither";
	for (char **extra = settings->extras; *extra != NULL; extra++) {
		if (!g_regex_match_simple("^[a-z0-9._]+=", *extra, 0, 0))
			return "properties: write each as name=value";
		if (g_regex_match_simple("^[^=]*(acks=(?!(all|-1)$)|only.error=|transactional)",
		                         *extra, 0, 0))
			return "properties: each record must be confirmed by all replicas; remove "
			       "acks, "
			       "delivery.report.only.error and transactional.id";
		if (g_regex_match_simple("^[^=]*(password|secret|pem|config)=", *extra, 0, 0))
			attempt_hide(settings, strchr(*extra, '=') + 1);
	}
	return NULL;
}

#ifdef __SANITIZE_THREAD__ /* it crashes in the C11 threads of librdkafka */
#	define MAY_MAKE_PRODUCER false
#else
#	define MAY_MAKE_PRODUCER true
#endif

/*
 * librdkafka compares the properties with each other only when it makes a producer. This one has no
 * servers, and runs no kinit. Takes `conf`.
 */
static void
warn_of_conflict(const Settings *settings, rd_kafka_conf_t *conf)
{
	char    text[ERROR_SIZE];
	Attempt attempt = {.settings = settings};

	set(conf, "bootstrap.servers", "", text);
	set(conf, "sasl.kerberos.min.time.before.relogin", "0", text);
	rd_kafka_conf_set_log_cb(conf, NULL);

	rd_kafka_t *producer = rd_kafka_new(RD_KAFKA_PRODUCER, conf, text, ERROR_SIZE);

	if (producer != NULL) {
		rd_kafka_destroy(producer);
		return;
	}
	rd_kafka_conf_destroy(conf);
	attempt_fail(&attempt, "%s", text); /* hides the secrets */
	vmq_warn("export", "%s: cannot send to Kafka, so its messages would wait: %s",
	         settings->name, attempt.error);
	g_free(attempt.error);
}

static bool
kafka_check(Settings *settings, const VmqConf *conf, GError **error)
{
	char             text[ERROR_SIZE] = "";
	const char      *fault = find_fault(settings);
	rd_kafka_conf_t *made = fault == NULL ? configure(settings, text) : NULL;

	if (made == NULL) {
		vmq_conf_set_error(conf, error, NULL, "%s", fault != NULL ? fault : text);
		return false;
	}
	if (vmq_checks_all() && MAY_MAKE_PRODUCER)
		warn_of_conflict(settings, made);
	else
		rd_kafka_conf_destroy(made);
	return true;
}

const Driver kafka_driver = {
	.name = "kafka",
	.options = KAFKA_OPTIONS,
	.own_headers = (const char *const[]){"id", "topic", NULL},
	.batch_size = 2000,
	.check = kafka_check,
	.send = kafka_send,
	.close = kafka_close,
};
