/* SPDX-License-Identifier: Apache-2.0 */
/* departures.c - when a session of a client or a user has last left this node */
#include "session/moves/departures.h"

#include "base/clock.h"

#include <vibemq/hash.h>

#define N_PLACES 2048

typedef struct {
	_Atomic int64_t changed_ms;
	_Atomic int     n_under_way;
} Place;

static Place places[N_PLACES];

static Place *
find(const char *name)
{
	return &places[vmq_str_hash(name) % N_PLACES];
}

static void
count(const char *name, int change)
{
	find(name)->changed_ms = clock_monotonic_ms();
	find(name)->n_under_way += change;
}

void
departures_count(const char *client_id, const char *username, int change)
{
	count(client_id, change);
	if (username != NULL)
		count(username, change);
}

int64_t
departures_get_age_ms(const char *name)
{
	const Place *place = find(name);

	if (place->n_under_way > 0)
		return 0;
	return place->changed_ms != 0 ? clock_monotonic_ms() - place->changed_ms : INT64_MAX;
}
