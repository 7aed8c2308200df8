/* SPDX-License-Identifier: Apache-2.0 */
/*
 * driver.h - the interface between an export and the driver for its kind of target
 *
 * The *target* is the system that receives the messages: PostgreSQL, InfluxDB, a webhook, Kafka, or
 * with `republish` this broker.
 * An *item* (item.h) is one message. It is *open* until it has been delivered or finally refused.
 * An *attempt* is one try to send a batch of items.
 *
 * Threads: Driver.check() runs on the control thread. The other functions of a driver run on the
 * export's own threads, and may block. Each thread has its own state.
 */
#pragma once

#include "common/item.h"

#include <stdatomic.h>

#include <vibemq/conf.h>

#define MAX_EXPORT_THREADS 16

typedef struct Driver   Driver;
typedef struct PqShared PqShared;

/* How many signatures a webhook's request has if the secret lacks the prefix whsec_. */
typedef enum { SIGNING_UNKNOWN, SIGNING_ONCE, SIGNING_TWICE } Signing;

/*
 * The configuration of one export, from an entry of the list `to` in the configuration file. It
 * never changes after Driver.check(). Strings are NULL if their option is not set.
 */
typedef struct {
	const Driver *driver;
	char         *name, *target, *dead_letter_topic;
	char         *destination; /* The SQL table, InfluxDB measurement or Kafka topic. */
	char        **topics, **excluded;
	char         *select;      /* The query (rule.h). */
	char         *query_error; /* See rule_get_error(). */

	/* The entries of the option `headers` (HTTP) or `properties` (Kafka). */
	char **extras;

	GArray *picks; /* A Pick (item.h) for each configured column or tag. */

	/*
	 * Where payloads have their timestamp. If the option `time_member` is not set, time.name is
	 * NULL.
	 */
	Pick time;

	char      *username, *password, *token, *secret;
	char      *ca_file, *cert, *key;
	unsigned   max_refusals, retry_for_ms, dead_letter_expiry_s;
	bool       sends_arrays, signs_twice;
	GPtrArray *hidden; /* The secrets that are replaced by "***" in error messages. */
	unsigned   batch_size, timeout_ms, n_connections, n_threads;
	bool       has_tls, has_strings, is_keyed_by_topic, sends_bare_payload;
	bool       has_time_in_key, allows_duplicates;
	bool       has_format, has_partition_by; /* True if these options are written. */

	bool has_folded_comment; /* `select` has a "--" comment, and YAML joins its lines. */
	bool publishes_below;    /* See fence_reads_parent(). */
	bool is_draft;           /* There is no export yet, only a query that is being tried. */

	const char *method; /* The HTTP method of a webhook, as an interned string. */

	/* The form of signature that the webhook accepted last, or NULL if the form is fixed. */
	_Atomic Signing *taken_signing;

	PqShared *pq_shared; /* What the connections to PostgreSQL share (pq.h), or NULL. */
} Settings;

typedef struct {
	const Settings    *settings;
	const atomic_bool *is_cancelled;
	int64_t            due_us;

	/* Why the attempt has failed, as one line of UTF-8 without secrets. */
	char *error;

	/* The delay that the target has requested (Retry-After). */
	unsigned retry_after_ms;

	/* The first `own_size` bytes of `error` are our own text. The rest quotes the target. */
	size_t own_size;

	/* True if the batch timed out or was too large, so that the next should be smaller. */
	bool was_too_much;

	/* True if the refusal may be that of a repetition, which does not count for `max_refusals`. */
	bool is_conflict;

	bool lacks_connection; /* True if other threads may hold all that the target allows. */

	/* True if the error is one that several threads can cause, by changing the order of clients. */
	bool suspects_threads;
} Attempt;

/* The result of an attempt. It applies to the items of the batch that are still open. */
typedef enum {
	SEND_TAKEN, /* The target has accepted the items. */

	/* Retry at once: only a part of the batch was handled, or the table has changed. */
	SEND_AGAIN,

	/* The target rejects an item, or the size of the batch. Retry each half separately. */
	SEND_REFUSED,

	/* The fault may lie with an item or with the target. Retry each half separately. */
	SEND_UNCLEAR,

	SEND_FAILED, /* The target or the network has failed. Retry after a pause. */
} SendResult;

typedef struct {
	Attempt    attempt;
	Item     **items;
	unsigned   n;
	SendResult result;
} Batch;

typedef enum {
	TARGET_UNTRIED,
	TARGET_WORKS,
	TARGET_FAILS,

	/* The target is presumed broken, after more than `max_refusals` refusals in a row. */
	TARGET_REFUSES,
} TargetStatus;

struct Driver {
	/* The driver's name, which is also the option that holds the target's address. */
	const char *name;

	/* The names of the driver-specific options that this driver accepts. */
	const char *const *options;

	unsigned batch_size;

	/* The name of the library that this build lacks for the driver, or NULL if it is usable. */
	const char *missing;

	bool (*check)(Settings *settings, const VmqConf *conf, GError **error);

	/*
	 * Sends `n` open items, and waits for the result. If `n` is 0, it only tests whether the
	 * target works, as far as it can. The driver keeps its connection in *state, which is NULL
	 * at first and is freed by close().
	 */
	SendResult (*send)(void **state, Attempt *attempt, Item **items, unsigned n);
	void (*close)(void *state);

	/*
	 * These optional functions let a driver run several batches at a time. If it has them,
	 * send() is called only to test the target.
	 *
	 * start() begins to send a batch. It returns false if the batch has already finished.
	 * await() returns a finished batch. It returns NULL after at most `most_ms`, or when the
	 * file descriptor `bell` becomes readable.
	 */
	bool (*start)(void **state, Batch *batch);
	Batch *(*await)(void *state, int bell, int most_ms);

	unsigned retry_for_ms; /* The driver's default for the option `retry_for`. */

	/* The headers that a rule must not set, or NULL if the target has no headers. */
	const char *const *own_headers;

	/* True if the items go back to the control thread (outbox.h), and not to send(). */
	bool republishes;
};

extern const Driver postgresql_driver, influx_driver, webhook_driver, kafka_driver,
	republish_driver;

/*
 * The options of the two optional drivers. They are defined here so that a build without these
 * drivers still recognises them, and rejects them for other targets.
 */
#define POSTGRESQL_OPTIONS \
	((const char *const[]){"table", "columns", "time_in_key", "allow_duplicates", NULL})
#define KAFKA_OPTIONS \
	((const char *const[]){"kafka_topic", "partition_by", "format", "tls", "properties", NULL})

/*
 * attempt_is_over() returns whether the attempt has timed out or was cancelled, and if so sets its
 * error. A driver that waits must call it every ATTEMPT_POLL_MS.
 */
#define ATTEMPT_POLL_MS 100
bool attempt_is_over(Attempt *attempt);

/* Restarts the timeout of the attempt. A driver calls it whenever the target makes progress. */
void attempt_extend(Attempt *attempt);

/* Sets the error of the attempt, and returns SEND_FAILED. */
SendResult attempt_fail(Attempt *attempt, const char *format, ...) G_GNUC_PRINTF(2, 3);

/*
 * Appends the target's response to the attempt's error. The response may quote payloads, so
 * attempt_censor() must run before the error is logged.
 */
void attempt_quote(Attempt *attempt, const char *answer);

/*
 * Censors the target's response within the attempt's error: the words that also occur in the items,
 * the target's URL or a secret are replaced by "*" (censor.h).
 */
void attempt_censor(Attempt *attempt, Item **items, unsigned n);

/* Marks the item as refused, so that it becomes a dead letter with the attempt's error. */
void attempt_refuse(Attempt *attempt, Item *item);

/* Returns a new string for the log: `why`, followed by the item's identifier and topic. */
char *item_name(const Item *item, const char *why);

/* Adds a secret to those that error messages must not show. Ignores a NULL or empty secret. */
void attempt_hide(Settings *settings, const char *secret);
