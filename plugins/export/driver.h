/* SPDX-License-Identifier: Apache-2.0 */
/*
 * driver.h - what the engine knows of a kind of target
 *
 * Threads: check() runs on control. The others run on a thread of the export, and may block.
 */
#pragma once

#include "item.h"

#include <stdatomic.h>

#include <vibemq/conf.h>

typedef struct Driver Driver;

/* An entry of `to`. It never changes after check(). Texts are NULL if they are not set. */
typedef struct {
	const Driver *driver;
	char         *name, *target, *dead_letter_topic;
	char         *destination; /* the table, the measurement or Kafka's topic */
	char        **topics, **excluded;
	char        **extras; /* `headers` or `properties` */
	GArray       *picks;  /* of Pick */
	bool          has_time_in_key;
	Pick          time; /* `time_member`; without it, the name is NULL */
	char         *username, *password, *token, *secret;
	char         *ca_file, *cert, *key;
	unsigned      max_refusals, retry_for_ms, dead_letter_expiry_s;
	bool          sends_arrays, signs_twice;
	GPtrArray    *hidden; /* secrets, which no message may show */
	unsigned      batch_size, timeout_ms, n_connections;
	bool          has_tls, has_strings, is_keyed_by_topic, sends_bare_payload;
} Settings;

typedef struct {
	const Settings    *settings;
	const atomic_bool *is_cancelled;
	int64_t            due_us;
	char              *error;          /* one line of UTF-8 without secrets */
	unsigned           retry_after_ms; /* what the target has asked for */
	size_t             own_size;       /* the rest of `error` quotes the target */
	bool               was_too_much;   /* too slow or too large: the next batch is smaller */
} Attempt;

/* What is to be done with the items that are still open. */
typedef enum {
	SEND_TAKEN,   /* the target has them */
	SEND_AGAIN,   /* send them at once; they are fewer now, or changed */
	SEND_REFUSED, /* one of them is bad, or they are too many: send each half */
	SEND_UNCLEAR, /* the same, or the fault is the target's */
	SEND_FAILED,  /* they are not to blame: try later */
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
	TARGET_REFUSES, /* so much that it is no longer believed */
} TargetState;

struct Driver {
	const char        *name;    /* the option with the address */
	const char *const *options; /* those that not all drivers have */
	unsigned           batch_size;
	const char        *missing; /* the library that this build lacks; NULL: it has the driver */

	bool (*check)(Settings *settings, const VmqConf *conf, GError **error);

	/* *state is NULL at first. All items are open. With none, it tests the target if it can. */
	SendResult (*send)(void **state, Attempt *attempt, Item **items, unsigned n);
	void (*close)(void *state);

	/*
	 * A driver that has these runs several batches at a time, and send() only gets the tests. start()
	 * is false if the batch has its result already. await() returns one that has got it, or NULL after
	 * at most `most_ms`, or when the descriptor `bell` can be read.
	 */
	bool (*start)(void **state, Batch *batch);
	Batch *(*await)(void *state, int bell, int most_ms);

	unsigned retry_for_ms; /* the default */
};

extern const Driver postgresql_driver, influx_driver, webhook_driver, kafka_driver;

/* Other targets refuse these options also in a build without the two drivers. */
#define POSTGRESQL_OPTIONS ((const char *const[]){"table", "columns", "time_in_key", NULL})
#define KAFKA_OPTIONS \
	((const char *const[]){"kafka_topic", "partition_by", "format", "tls", "properties", NULL})

/* A driver that waits asks attempt_is_over() so often. If it is, there is an error. */
#define ATTEMPT_POLL_MS 100
bool attempt_is_over(Attempt *attempt);

/* The target has answered something, so its time begins again. */
void attempt_extend(Attempt *attempt);

/* Sets the error, and returns SEND_FAILED. */
SendResult attempt_fail(Attempt *attempt, const char *format, ...) G_GNUC_PRINTF(2, 3);

/* Appends the target's answer to the error. It may repeat the request. */
void attempt_quote(Attempt *attempt, const char *answer);

/* Removes the words from that answer which the items, the URL or a secret have. */
void attempt_censor(Attempt *attempt, Item **items, unsigned n);

/* Makes the error the reason of a dead letter. */
void attempt_refuse(Attempt *attempt, Item *item);

/* Returns `why` with the identifier and the topic, for the log. */
char *item_name(const Item *item, const char *why);

void attempt_hide(Settings *settings, const char *secret); /* accepts NULL */
