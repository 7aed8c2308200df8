/* SPDX-License-Identifier: Apache-2.0 */
/*
 * checks.h - clients that wait until their credentials are checked
 *
 * A check takes long, so it does not run on the client's worker: on_connect answers VMQ_PENDING, and a
 * ticket carries the answer. Few checks run at the same time. The others wait on worker 0, in a queue that
 * serves the clients' addresses in turn. A client whose check could not end in time is refused (pace.h).
 *
 * Threads: checks_add() on the client's worker; all else on worker 0.
 */
#pragma once

#include "common/fair_queue.h"

#include <internal/operators.h>
#include <stdatomic.h>
#include <vibemq/hooks.h>

typedef struct Checks Checks;

#define CHECKS_NO_LIMIT UINT_MAX

/* They are atomic, because a reload sets them while the workers read them. */
typedef struct {
	atomic_uint max_pending; /* checks that may wait or run */
	atomic_uint max_pending_per_address;
	atomic_uint max_pending_bytes;
} CheckLimits;

/* Fewer than `max_running` run if the free memory does not suffice for their work_bytes, but always one. */
Checks *checks_new(unsigned max_running, const CheckLimits *limits);
void    checks_free(void *checks); /* a GDestroyNotify; lets checks end that were added before */

/* For hashes that run in vmq_offload(): the usable cores determine `max_running`. */
Checks *checks_new_for_passwords(const CheckLimits *limits);

const CheckLimits *checks_limits(const Checks *checks);
void               checks_set_limits(Checks *checks, const CheckLimits *limits);
Checks            *checks_ref(Checks *checks); /* any thread */

/*
 * Other work that needs one of the `max_running` places. Guests never have all of several places, and while
 * both wait, a free one goes to whichever has fewer. So neither logins nor guests can starve the others.
 */
typedef struct Guest Guest;
struct Guest {
	FairItem item;
	bool (*start)(Guest *guest); /* true: it has a place until checks_end_guest() */
	uint64_t work_bytes;         /* as in Check */
	/* It starts when nothing else waits and half of the places are free, or else once in a while. */
	bool     is_background;
};

void checks_add_guest(Checks *checks, const char *key, Guest *guest); /* the keys take turns */
void checks_remove_guest(Checks *checks, Guest *guest);               /* if it still waits */
void checks_end_guest(Checks *checks);

/* Registers the counters. Call it before checks_add(), in init(). */
void checks_start(void);

/* The strings are copies, because the client may leave before the check is done. */
typedef struct Check Check;
struct Check {
	char *client_id, *username, *address, *password;

	/*
	 * Whether the client may come in without a check. It does not wait then. Called before start(),
	 * perhaps several times. NULL: every client needs one.
	 */
	bool (*is_approved)(Check *check);
	bool is_known_unapproved; /* when it is added; so max_pending can refuse it at once */

	void (*start)(Check *check); /* begins the check; check_finish() ends it */
	uint64_t work_bytes;         /* the memory that it takes while it runs */
	int64_t took_us; /* may be set before check_finish(), for pace.h; 0: all the time since start() */

	/* The client has left. True: the check was stopped. False, or NULL: check_finish() has to end it. */
	bool (*cancel)(Check *check);

	void          *data;
	GDestroyNotify free_data;

	/*
	 * What a client that is let in gets in VmqConnect; is_approved() may set them, too. on_connect is
	 * called again for each such client, and gets them from checks_use_permit().
	 */
	int64_t        valid_ms;
	void          *client_data; /* it is freed if the client does not get it */
	GDestroyNotify free_client_data;
};

/*
 * Answers on_connect for a client whose password, if any, has no NUL bytes. The strings of
 * `check` are not read.
 */
VmqVerdict checks_add(Checks *checks, const Check *check, VmqConnect *connect, VmqTicket ticket);

/* The same queue and limits for a login at the console; see VmqOperators. */
void *checks_add_login(Checks *checks, const Check *check, const VmqLoginAttempt *attempt);
void  checks_forget_login(void *added);

/*
 * The key of a client's checks in the queue: its IPv4 address, or the first 64 bits of its IPv6 address,
 * because whoever has one IPv6 address usually has the whole /64 network.
 */
char *checks_get_network(const char *address);

/* Lets the client in if `why` is NULL. Otherwise `why` is a static string for the log. */
void check_finish(Check *check, VmqReason reason, const char *why);

/* In on_connect: VMQ_ALLOW if the client has just passed its check; else VMQ_NEXT. */
VmqVerdict checks_use_permit(VmqConnect *connect, VmqTicket ticket);
