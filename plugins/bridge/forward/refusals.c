/* SPDX-License-Identifier: Apache-2.0 */
/* refusals.c - tells a message that a broker refuses by closing from a line that breaks */
#include "forward/refusals.h"

/* The failed trials of a message as it is, before other forms are tried. */
#define TRIALS 6

/* The same if the broker refuses the like of what it took before, and so may refuse everything. */
#define TRIALS_IF_BROKEN 30

/* The same for this time after a verdict, which has shown that the broker refuses in this way. */
#define TRIALS_IF_RECENT 2
#define RECENT_MS        60000

/* While a broker has no room, one of so many trials shows whether that is only for retaining. */
#define TRIALS_IF_FULL 32

/* A vibemq needs some six attempts to tell a bad topic from an outage of its HTTP service. */
#define SOON_IF_POSTPONED 10

/* So many verdicts make trials needless: for a form, and for dropping. */
#define VERDICTS_TO_CHANGE 2
#define VERDICTS_TO_DROP   3

/* Messages are dropped without a trial for this time, which doubles with each further verdict. */
#define DROP_MS 10000

/* Nothing is believed for longer without a trial. After twice the time it is forgotten. */
#define LESSON_MS INT64_C(3600000)

/* The connections on which a message is ignored, before it loses QoS 2, and before it is dropped. */
#define SILENCES_TO_CHANGE 2
#define SILENCES_TO_DROP   3

/* "Quota exceeded" is taken for "too large" from this size on. */
#define LARGE_BYTES ((size_t) 64 * 1024)

/* A smaller message is not taken to be refused for its size. */
#define SMALL_BYTES 256

/* A table with more entries is emptied, which costs further trials and nothing else. */
#define MAX_ENTRIES 10000

#define N_FAMILIAR 1024
#define N_CHANGES  2 /* FORM_NO_QOS_2 and FORM_NO_RETAIN are the lowest bits */

typedef struct {
	uint64_t key;
	int64_t  at_ms;
	unsigned form; /* of its next trial */
	unsigned n_failures, n_silences, n_deferrals, n_postponements;
	bool     needs_trial, was_overtaken;
} Suspect;

typedef struct {
	Digest   topic;
	int64_t  at_ms;
	unsigned form;
	unsigned n_verdicts; /* 0: there is no lesson */
	size_t   min_size;   /* with FORM_DROPPED: the smallest payload that was refused */
} Lesson;

/* A topic that the broker has taken. */
typedef struct {
	Digest   topic;
	unsigned forms;      /* that it did not need */
	bool     is_refused; /* since, while the broker seemed broken */
} Familiar;

/* What has happened since the broker last took a message. */
typedef enum {
	HEALTH_GOOD,
	HEALTH_DOUBTFUL, /* a message was dropped */
	HEALTH_BROKEN,   /* one was dropped for which nothing but its time explains the refusal */
} Health;

struct Refusals {
	GHashTable *suspects;
	GHashTable *by_topic;           /* of Lesson */
	Lesson      general[N_CHANGES]; /* for all topics, of forms that are not `needless` */
	unsigned    needless;           /* forms without which the broker has taken a message */
	size_t      largest_taken, smallest_dropped; /* payloads; 0: none */
	int64_t     recent_until_ms;
	Health      health;
	Familiar    familiar[N_FAMILIAR]; /* by the digest of the topic */
};

Refusals *
refusals_new(void)
{
	Refusals *refusals = g_new0(Refusals, 1);

	refusals->suspects = g_hash_table_new_full(g_int64_hash, g_int64_equal, NULL, g_free);
	refusals->by_topic = g_hash_table_new_full(g_int64_hash, g_int64_equal, NULL, g_free);
	return refusals;
}

void
refusals_free(Refusals *refusals)
{
	if (refusals == NULL)
		return;
	g_hash_table_unref(refusals->suspects);
	g_hash_table_unref(refusals->by_topic);
	g_free(refusals);
}

/* ---- suspects ---- */

static uint64_t
key_of(const Traits *traits)
{
	return (traits->topic << 32 ^ traits->payload) + traits->forms;
}

static Suspect *
find_suspect(const Refusals *refusals, const Traits *traits)
{
	uint64_t key = key_of(traits);

	return g_hash_table_lookup(refusals->suspects, &key);
}

static Suspect *
suspect_of(Refusals *refusals, const Traits *traits, int64_t now_ms)
{
	Suspect *suspect = find_suspect(refusals, traits);

	if (suspect == NULL) {
		if (g_hash_table_size(refusals->suspects) >= MAX_ENTRIES)
			g_hash_table_remove_all(refusals->suspects);
		suspect = g_new0(Suspect, 1);
		suspect->key = key_of(traits);
		g_hash_table_insert(refusals->suspects, &suspect->key, suspect);
	}
	suspect->at_ms = now_ms;
	return suspect;
}

static void
remove_suspect(Refusals *refusals, const Traits *traits)
{
	uint64_t key = key_of(traits);

	g_hash_table_remove(refusals->suspects, &key);
}

/* ---- lessons ---- */

static bool
applies(const Lesson *lesson, const Traits *traits)
{
	if (lesson == NULL || lesson->n_verdicts == 0)
		return false;
	return lesson->form == FORM_DROPPED ? traits->size >= lesson->min_size
	                                    : (lesson->form & traits->forms) != 0;
}

/* Whether the lesson is followed without a trial. */
static bool
is_firm(const Lesson *lesson, int64_t now_ms)
{
	if (lesson->form != FORM_DROPPED)
		return lesson->n_verdicts >= VERDICTS_TO_CHANGE &&
		       now_ms - lesson->at_ms < LESSON_MS;
	if (lesson->n_verdicts < VERDICTS_TO_DROP)
		return false;

	int64_t for_ms = (int64_t) DROP_MS << MIN(lesson->n_verdicts - VERDICTS_TO_DROP, 16);

	return now_ms - lesson->at_ms < MIN(for_ms, LESSON_MS);
}

static void
add_verdict(Lesson *lesson, unsigned form, size_t size, int64_t now_ms)
{
	if (lesson->form != form)
		lesson->n_verdicts = 0;
	lesson->min_size = lesson->n_verdicts == 0 ? size : MIN(lesson->min_size, size);
	lesson->form = form;
	lesson->n_verdicts++;
	lesson->at_ms = now_ms;
}

static void
learn(Refusals *refusals, const Traits *traits, unsigned form, int64_t now_ms)
{
	Lesson *lesson = g_hash_table_lookup(refusals->by_topic, &traits->topic);

	if (lesson == NULL) {
		if (g_hash_table_size(refusals->by_topic) >= MAX_ENTRIES)
			g_hash_table_remove_all(refusals->by_topic);
		lesson = g_new0(Lesson, 1);
		lesson->topic = traits->topic;
		g_hash_table_insert(refusals->by_topic, &lesson->topic, lesson);
	}
	add_verdict(lesson, form, traits->size, now_ms);
	for (unsigned i = 0; i < N_CHANGES; i++)
		if (form & ~refusals->needless & 1u << i)
			add_verdict(&refusals->general[i], 1u << i, 0, now_ms);
	refusals->recent_until_ms = now_ms + RECENT_MS;
}

static void
condemn(Refusals *refusals, Suspect *suspect, const Traits *traits, int64_t now_ms)
{
	suspect->form = FORM_DROPPED;
	learn(refusals, traits, FORM_DROPPED, now_ms);
	refusals->health = MAX(refusals->health, HEALTH_DOUBTFUL);
	if (traits->size > MAX(refusals->largest_taken, SMALL_BYTES) &&
	    (refusals->smallest_dropped == 0 || traits->size < refusals->smallest_dropped))
		refusals->smallest_dropped = traits->size;
}

/* A broker whose disk is full closes for each message. No lesson may empty the queue then. */
static bool
seems_broken(const Refusals *refusals, const Traits *traits, unsigned form, int64_t now_ms)
{
	const Familiar *familiar = &refusals->familiar[traits->topic % N_FAMILIAR];

	if (traits->size > MAX(refusals->largest_taken, SMALL_BYTES))
		return false;
	if (familiar->topic != traits->topic || (traits->forms & ~form & ~familiar->forms) != 0)
		return refusals->health == HEALTH_BROKEN &&
		       !g_hash_table_contains(refusals->by_topic, &traits->topic);
	return refusals->health != HEALTH_GOOD || now_ms >= refusals->recent_until_ms;
}

/* This says nothing about similar messages, which the broker will take when it has recovered. */
static void
give_up(Refusals *refusals, Suspect *suspect, const Traits *traits, int64_t now_ms)
{
	Familiar *familiar = &refusals->familiar[traits->topic % N_FAMILIAR];

	suspect->form = FORM_DROPPED;
	familiar->is_refused |= familiar->topic == traits->topic;
	refusals->health = HEALTH_BROKEN;
	refusals->recent_until_ms = now_ms + RECENT_MS;
}

/* The broker works. So the topics that it has refused meanwhile may have become forbidden. */
static void
note_taken(Refusals *refusals, const Traits *traits, unsigned kept)
{
	Familiar *familiar = &refusals->familiar[traits->topic % N_FAMILIAR];

	for (unsigned i = 0; refusals->health == HEALTH_BROKEN && i < N_FAMILIAR; i++)
		if (refusals->familiar[i].is_refused)
			refusals->familiar[i] = (Familiar){0};
	refusals->health = HEALTH_GOOD;
	if (familiar->topic != traits->topic)
		*familiar = (Familiar){.topic = traits->topic};
	familiar->forms |= kept;
}

/* What the lessons say: a form that is firm, and whether others call for a trial. */
static Plan
consult(const Refusals *refusals, const Traits *traits, int64_t now_ms)
{
	const Lesson *lessons[] = {&refusals->general[0], &refusals->general[1],
	                           g_hash_table_lookup(refusals->by_topic, &traits->topic)};
	Plan          plan = {.is_trial = refusals->smallest_dropped != 0 &&
	                                  traits->size >= refusals->smallest_dropped};
	unsigned      doubtful = 0;

	for (unsigned i = 0; i < G_N_ELEMENTS(lessons); i++) {
		if (!applies(lessons[i], traits))
			continue;
		if (is_firm(lessons[i], now_ms))
			plan.form |= lessons[i]->form;
		else
			doubtful |= lessons[i]->form;
	}
	plan.form &= traits->forms | FORM_DROPPED;
	if (refusals->health != HEALTH_GOOD && seems_broken(refusals, traits, plan.form, now_ms))
		plan.form &= traits->forms;
	plan.is_trial |= (doubtful & ~plan.form & (traits->forms | FORM_DROPPED)) != 0;
	return plan;
}

static bool
knows_nothing(const Refusals *refusals)
{
	return g_hash_table_size(refusals->suspects) + g_hash_table_size(refusals->by_topic) == 0;
}

Plan
refusals_plan(const Refusals *refusals, const Traits *traits, int64_t now_ms)
{
	if (knows_nothing(refusals))
		return (Plan){0};

	const Suspect *suspect = find_suspect(refusals, traits);
	Plan           plan = consult(refusals, traits, now_ms);

	if (suspect != NULL) {
		plan.form |= suspect->form;
		plan.is_trial = suspect->needs_trial;
	}
	return plan;
}

/* ---- what has become of a message ---- */

unsigned
refusals_accepted(Refusals *refusals, const Traits *traits, Plan plan, int64_t now_ms)
{
	unsigned kept = traits->forms & ~plan.form;

	note_taken(refusals, traits, kept);
	refusals->needless |= kept;
	refusals->largest_taken = MAX(refusals->largest_taken, traits->size);
	if (traits->size >= refusals->smallest_dropped)
		refusals->smallest_dropped = 0;
	for (unsigned i = 0; i < N_CHANGES; i++)
		if (kept & 1u << i)
			refusals->general[i].n_verdicts = 0;
	if (knows_nothing(refusals))
		return 0;

	const Lesson  *lesson = g_hash_table_lookup(refusals->by_topic, &traits->topic);
	const Suspect *suspect = find_suspect(refusals, traits);
	unsigned       verdict = suspect != NULL ? suspect->form & plan.form : 0;

	if (applies(lesson, traits) && (lesson->form & (kept | FORM_DROPPED)) != 0)
		g_hash_table_remove(refusals->by_topic, &traits->topic);
	if (verdict != 0)
		learn(refusals, traits, verdict, now_ms);
	remove_suspect(refusals, traits);
	return verdict;
}

void
refusals_forget(Refusals *refusals, const Traits *traits)
{
	const Suspect *suspect = find_suspect(refusals, traits);

	/* A retained message comes again with each connection. */
	if (suspect != NULL && !(suspect->form == FORM_DROPPED && traits->forms & FORM_NO_RETAIN))
		remove_suspect(refusals, traits);
}

void
refusals_refused_and_closed(Refusals *refusals, const Traits *traits, int64_t now_ms)
{
	learn(refusals, &(Traits){.topic = traits->topic}, FORM_DROPPED, now_ms);
}

static gboolean
is_drop_lesson(G_GNUC_UNUSED void *key, void *lesson, G_GNUC_UNUSED void *unused)
{
	return ((const Lesson *) lesson)->form == FORM_DROPPED;
}

static gboolean
is_condemned(G_GNUC_UNUSED void *key, void *suspect, G_GNUC_UNUSED void *unused)
{
	return ((const Suspect *) suspect)->form == FORM_DROPPED;
}

void
refusals_reconsider(Refusals *refusals)
{
	g_hash_table_foreach_remove(refusals->by_topic, is_drop_lesson, NULL);
	g_hash_table_foreach_remove(refusals->suspects, is_condemned, NULL);
}

static unsigned
count_trials(const Refusals *refusals, const Traits *traits, int64_t now_ms)
{
	if (consult(refusals, traits, now_ms).is_trial)
		return 1;
	return now_ms < refusals->recent_until_ms ? TRIALS_IF_RECENT : TRIALS;
}

bool
refusals_ended(Refusals *refusals, const Traits *traits, Plan plan, Blame blame, int64_t now_ms)
{
	if (blame == BLAME_NONE ||
	    (blame == BLAME_QUOTA && traits->size <= MAX(refusals->largest_taken, LARGE_BYTES)))
		return false;

	Suspect *suspect = suspect_of(refusals, traits, now_ms);
	unsigned form = plan.form + 1;
	bool is_broken = blame == BLAME_CLOSED && seems_broken(refusals, traits, plan.form, now_ms);
	unsigned n_trials = is_broken               ? TRIALS_IF_BROKEN
	                    : blame == BLAME_CLOSED ? count_trials(refusals, traits, now_ms)
	                                            : 1;

	suspect->needs_trial = true;
	if (!plan.is_trial || ++suspect->n_failures < n_trials)
		return true;
	while (form < FORM_DROPPED && (form & ~traits->forms) != 0)
		form++;
	if (form < FORM_DROPPED)
		suspect->form = form;
	else if (is_broken)
		give_up(refusals, suspect, traits, now_ms);
	else
		condemn(refusals, suspect, traits, now_ms);
	return true;
}

bool
refusals_deferred(Refusals *refusals, const Traits *traits, Plan plan, int64_t now_ms)
{
	Suspect *suspect = suspect_of(refusals, traits, now_ms);
	unsigned n_trials = count_trials(refusals, traits, now_ms);

	suspect->needs_trial = true;
	suspect->n_deferrals += plan.is_trial;
	suspect->form &= ~(unsigned) FORM_NO_RETAIN;
	if (!(traits->forms & FORM_NO_RETAIN))
		return false;
	if (suspect->n_deferrals % TRIALS_IF_FULL != n_trials)
		return suspect->n_deferrals < n_trials;
	suspect->form |= FORM_NO_RETAIN;
	return true;
}

bool
refusals_postponed(Refusals *refusals, const Traits *traits, int64_t now_ms)
{
	Suspect *suspect = suspect_of(refusals, traits, now_ms);

	suspect->needs_trial = true;
	return ++suspect->n_postponements < SOON_IF_POSTPONED;
}

void
refusals_ignored(Refusals *refusals, const Traits *traits, bool is_overtaken, bool may_lack_qos_2,
                 int64_t now_ms)
{
	Suspect *suspect = suspect_of(refusals, traits, now_ms);
	unsigned untried = traits->forms & ~suspect->form & ~refusals->needless;

	/* Only later messages can show that the broker is not merely slow. */
	suspect->needs_trial = false;
	suspect->was_overtaken |= is_overtaken;
	suspect->n_silences++;
	if (may_lack_qos_2 && untried & FORM_NO_QOS_2) {
		if (suspect->n_silences + refusals->general[0].n_verdicts >= SILENCES_TO_CHANGE)
			suspect->form |= FORM_NO_QOS_2;
	} else if (suspect->was_overtaken && suspect->n_silences >= SILENCES_TO_DROP) {
		condemn(refusals, suspect, traits, now_ms);
	}
}

/* ---- time ---- */

static gboolean
is_old_suspect(void *key, void *suspect, void *now_ms)
{
	(void) key;
	return *(const int64_t *) now_ms - ((const Suspect *) suspect)->at_ms > LESSON_MS;
}

static gboolean
is_old_lesson(void *key, void *lesson, void *now_ms)
{
	(void) key;
	return *(const int64_t *) now_ms - ((const Lesson *) lesson)->at_ms > 2 * LESSON_MS;
}

void
refusals_age(Refusals *refusals, int64_t now_ms)
{
	g_hash_table_foreach_remove(refusals->suspects, is_old_suspect, &now_ms);
	g_hash_table_foreach_remove(refusals->by_topic, is_old_lesson, &now_ms);
	if (g_hash_table_size(refusals->by_topic) > 0)
		return;
	memset(refusals->general, 0, sizeof(refusals->general));
	refusals->smallest_dropped = 0;
}
