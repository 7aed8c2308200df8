/* SPDX-License-Identifier: Apache-2.0 */
/*
 * times.c - the times in an image, when clocks are wrong or are set
 *
 * Three records have a time that matters later: when a message expires, when a segment begins, and when
 * the client of a session has left. `time_ms` is a reading of the wall clock, and `time_ms - skew_ms` the same
 * moment on the steady clock of the process that wrote it (steady.h). CLOCK says how far both clocks
 * had come.
 *
 * So all that has to be guessed is the downtime between the last CLOCK of one process and the first
 * one of the next. There, all times of the image are moved to the steady clock of the new process.
 *
 * If they ran on different machines, whose clocks may disagree, the age of the records bounds that
 * guess: see image_set_age().
 *
 * A version that writes no CLOCK has only the wall clock, and its times stay what they are.
 */
#include "base/real_time.h"
#include "journal/image_priv.h"
#include "journal/timekeeper.h"

/* How much older than the last record the last CLOCK may be. */
#define CLOCK_LAG_MS (TIMEKEEPER_INTERVAL_MS + 5000)

static bool
is_real(uint64_t wall_ms)
{
	return time_is_real((int64_t) wall_ms);
}

/* If the clocks cannot tell it, it is 0: nothing may expire early. */
static uint64_t
guess_downtime(uint64_t before_ms, uint64_t after_ms)
{
	return is_real(before_ms) && (int64_t) after_ms > (int64_t) before_ms ? after_ms - before_ms
	                                                                      : 0;
}

/* Times can be negative, and 0 means that there is none. */
static void
move_record(ImageRecord **stored, bool is_steady, uint64_t by_ms)
{
	if (*stored == NULL)
		return;

	Record record = image_read(*stored);
	Buf    encoded = {0};

	if (record.time_ms == 0)
		return;
	record.time_ms += by_ms - (is_steady ? record.skew_ms : 0);
	record.time_ms += record.time_ms == 0;
	record.skew_ms = 0;
	record_encode(&encoded, &record);
	g_free(*stored);
	*stored = image_store(buf_bytes(&encoded));
	buf_free(&encoded);
}

static void
move_session(ImageSession *session, bool is_steady, uint64_t by_ms)
{
	move_record(&session->settings, is_steady, by_ms);
	for (GList *link = session->segments.head; link != NULL; link = link->next) {
		ImageRecord *stored = link->data;

		move_record(&stored, is_steady, by_ms);
		link->data = stored;
	}
}

/* Adds `by_ms` to the steady times, or to the readings of the wall clock. */
static void
move_all(Image *image, bool is_steady, uint64_t by_ms)
{
	GHashTableIter iter;
	gpointer       session;

	if (by_ms == 0 && !image->clock.has_skew)
		return;
	image->clock.has_skew = false;
	for (const GList *link = image->in_order.head; link != NULL; link = link->next)
		move_record(&((ImageMessage *) link->data)->record, is_steady, by_ms);
	g_hash_table_iter_init(&iter, image->sessions);
	while (g_hash_table_iter_next(&iter, &session, NULL))
		move_session(session, is_steady, by_ms);
}

static void
note(Image *image, uint64_t steady_ms, uint64_t wall_ms)
{
	image->clock.state = IMAGE_CLOCK_KNOWN;
	image->clock.steady_ms = steady_ms;
	image->clock.wall_ms = wall_ms;
}

/* The next process has begun. The name of a message is a reading of the wall clock, too. */
static void
change_clock(Image *image, uint64_t steady_ms, uint64_t wall_ms)
{
	const ImageClock *last = &image->clock;
	uint64_t          named_ms = image->newest >> 16;

	if (last->state == IMAGE_CLOCK_KNOWN || last->state == IMAGE_CLOCK_ENDED)
		move_all(image, true,
		         steady_ms - last->steady_ms - guess_downtime(last->wall_ms, wall_ms));
	else
		move_all(image, false,
		         steady_ms - (!is_real(wall_ms) && is_real(named_ms) ? named_ms : wall_ms));
	note(image, steady_ms, wall_ms);
}

void
image_on_time(Image *image, const Record *record)
{
	image->clock.has_times |= record->time_ms != 0;
	image->clock.has_skew |= record->skew_ms != 0;
}

void
image_on_process(Image *image)
{
	image->clock.state =
		image->clock.state == IMAGE_CLOCK_KNOWN ? IMAGE_CLOCK_ENDED : IMAGE_CLOCK_LOST;
}

/* Workers append their units in another order than they read the clock. */
void
image_on_clock(Image *image, const Record *record)
{
	ImageClockState state = image->clock.state;
	uint64_t        steady_ms = record->time_ms - record->skew_ms;

	if (record->stamp != 0)
		image->clock.set_ms = record->stamp;
	if (state == IMAGE_CLOCK_ENDED || state == IMAGE_CLOCK_LOST)
		change_clock(image, steady_ms, record->time_ms);
	else if (state == IMAGE_CLOCK_NONE ||
	         (int64_t) steady_ms >= (int64_t) image->clock.steady_ms)
		note(image, steady_ms, record->time_ms);
}

void
image_set_age(Image *image, int64_t wall_ms, uint64_t age_ms)
{
	ImageClock *last = &image->clock;

	if (guess_downtime(last->wall_ms, (uint64_t) wall_ms) > age_ms + CLOCK_LAG_MS)
		last->wall_ms = (uint64_t) wall_ms - age_ms;
}

void
image_set_clock(Image *image, int64_t steady_ms, int64_t skew_ms)
{
	image_on_process(image);
	change_clock(image, (uint64_t) steady_ms, (uint64_t) (steady_ms + skew_ms));
}

void
image_use_wall_clock(Image *image)
{
	ImageClock *clock = &image->clock;
	bool        is_known = clock->state == IMAGE_CLOCK_KNOWN;

	move_all(image, is_known, is_known ? clock->wall_ms - clock->steady_ms : 0);
	clock->steady_ms = clock->wall_ms;
}
