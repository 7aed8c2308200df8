/* SPDX-License-Identifier: Apache-2.0 */
/*
 * image.h - what the journal says: sessions, messages and retained messages as plain data
 *
 * image_apply() takes the units of the journal in the order in which they were written. An image
 * has no thread, loop or clock, so tests and tools read a journal in the same way as the broker.
 *
 * Older units of a journal are removed when a round has repeated everything that is still needed.
 * So the first units may speak of sessions and messages that are described only later.
 *
 * Threads: one at a time; any number while nobody changes it.
 * Memory:  everything belongs to the image. Records are stored in their encoded form.
 */
#pragma once

#include "journal/pool.h"
#include "journal/record.h"

typedef struct {
	size_t  size;
	uint8_t bytes[];
} ImageRecord;

typedef struct {
	GList        link; /* in Image.in_order */
	uint64_t     name;
	unsigned     refs;      /* deliveries, and 1 if it is retained */
	bool         is_listed; /* in Image.unused */
	void        *object;    /* for the user of the image */
	ImageRecord *record;    /* RECORD_MESSAGE; after image_finish() not NULL */
	uint64_t     round;     /* Image.open_round when it was written last */
} ImageMessage;

typedef struct {
	char        *client_id; /* NULL: the journal has not described the session */
	char        *mount;     /* NULL: none */
	bool         is_sink;   /* of a plugin; `client_id` is its name */
	char        *move;      /* the session has left with this move; NULL: it is here */
	uint64_t     addr;      /* 0: of an earlier start of the broker */
	ImageRecord *settings;  /* RECORD_SESSION */
	ImageRecord *will;      /* RECORD_WILL; NULL: none */
	ImageRecord *note;      /* RECORD_NOTE; NULL: none */
	GHashTable  *filters;   /* text -> ImageRecord, RECORD_SUBSCRIBE; NULL: none */
	GHashTable  *scans;     /* a set of those that have RECORD_SCAN; NULL: none */
	GHashTable  *progress;  /* as `filters`, for RECORD_PROGRESS */
	GHashTable  *incoming;  /* packet identifier -> digest, or 0; NULL: none */
	GQueue       waiting;   /* of ImageDelivery: not sent yet */
	GQueue       in_flight; /* the same in the order in which they were sent */
	GQueue       segments;  /* of ImageRecord, RECORD_SEGMENT, in their order */
	GHashTable  *segment_links; /* by name; NULL: none */
	uint16_t     last_id;       /* the packet identifier of the last RECORD_SENT; 0: none */
} ImageSession;

typedef struct ImageDelivery ImageDelivery;
struct ImageDelivery {
	GList          link;
	ImageDelivery *next; /* of the same session with the same key; NULL: none */
	ImageSession  *session;
	ImageMessage  *message; /* NULL: the client has accepted it with PUBREC */
	uint64_t       key; /* the name of the message, or the packet identifier once it is sent */
	bool           is_sent;
	bool           is_repeated; /* if its session is Image.copied: it was written again */
	bool           is_placed;   /* `record` has a stamp */
	ImageRecord   *record;      /* RECORD_RECEIVER; may be NULL if `message` is */
};

typedef enum {
	IMAGE_CLOCK_NONE,  /* there was neither START nor CLOCK */
	IMAGE_CLOCK_KNOWN, /* the present process has written CLOCK */
	IMAGE_CLOCK_ENDED, /* only the one before it has */
	IMAGE_CLOCK_LOST,  /* neither has */
} ImageClockState;

/* See times.c. */
typedef struct {
	ImageClockState state;
	uint64_t        steady_ms, wall_ms; /* of the last CLOCK */
	uint64_t        set_ms;             /* the last steady_get_set_ms() */
	bool            has_times;          /* a message or session has had a time */
	bool            has_skew;           /* a stored record may have skew_ms */
} ImageClock;

typedef struct {
	GHashTable   *sessions;   /* a set of ImageSession, by client, mount point and move */
	GHashTable   *by_addr;    /* of this start; some are not described yet */
	GHashTable   *messages;   /* a set of ImageMessage, by name */
	GQueue        in_order;   /* the same as they came, which is faster to go through */
	GHashTable   *retained;   /* topic -> ImageMessage; without a payload: it was cleared */
	GHashTable   *entries;    /* of the registry: key -> ImageRecord, RECORD_ENTRY */
	GHashTable   *deliveries; /* by session and key: the first of those that `next` joins */
	ImageSession  ownerless; /* `waiting` has messages of shared groups whose member has gone */
	ImageSession *copied;    /* the session that the present unit writes again; NULL: none */
	GPtrArray    *unused;    /* ImageMessage that the present unit may have left unused */
	Pool         *pool;      /* see image_new_for_start(); NULL: none */
	uint64_t      newest;    /* the highest name of a message, or stamp */
	uint64_t      round;     /* the name that RECORD_ROUND gave */
	uint64_t      last_round;  /* the same of the last one; 0: there was none */
	uint64_t      open_round;  /* the same as `round`, until that round has ended; 0: none */
	ImageClock    clock;
	uint8_t       version;     /* the highest one of its units, and at least RECORD_VERSION */
	bool          is_complete; /* nothing that is still needed follows later */
	bool          keeps_all;   /* see image_start_again() */
} Image;

Image *image_new(void);
void   image_free(Image *image); /* accepts NULL */

/*
 * An image that will be restored and freed. Its messages and deliveries are in a pool, so the records of
 * the messages lie side by side, and what durable_restore() makes of them can take their place.
 */
Image *image_new_for_start(void);

/*
 * False if the unit is malformed, or was written by a later version of the broker. What came before the first bad
 * record counts.
 */
bool image_apply(Image *image, VmqBytes unit);

/*
 * Call this after the last unit if some units before it are missing. A round replaces what came before
 * it, but if it has not ended, and the end or the beginning of the one before it is missing, that would
 * lose everything which was not written again. Then this function replaces the image by an empty one,
 * which keeps what came before rounds, and returns true: apply all units again.
 */
bool image_start_again(Image **image);

/*
 * Call this after the last unit: sorts the deliveries, and removes what nobody needs. Times are then
 * those of the wall clock that wrote it.
 */
void image_finish(Image *image);

/* The same for journal_copy_to(): the deliveries are in the right order already. */
void image_finish_copy(Image *image);

/*
 * The last record came from another machine `age_ms` before this reading of the wall clock. If the
 * two clocks show a much longer time, they disagree, and only `age_ms` counts towards expiry.
 */
void image_set_age(Image *image, int64_t wall_ms, uint64_t age_ms);

/*
 * This process takes the image over, and its clocks have these readings (steady.h). From now on the
 * times in the records are those of its steady clock. Do not call image_finish() afterwards.
 */
void image_set_clock(Image *image, int64_t steady_ms, int64_t skew_ms);

bool image_is_empty(const Image *image); /* no session, sink, retained message or entry */

/* RECORD_PROGRESS of a subscription; NULL: there is none. */
const ImageRecord *image_progress(const ImageSession *session, const char *filter);

/* Reads a stored record, which was checked when it was stored. */
Record image_read(const ImageRecord *record);
