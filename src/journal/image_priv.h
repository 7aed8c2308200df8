/* SPDX-License-Identifier: Apache-2.0 */
/*
 * image_priv.h - the inside of an image, for the files that implement it
 *
 * messages.c has the messages and the retained ones, deliveries.c stores the deliveries, times.c has
 * the clocks, segments.c the names of segments, image.c everything else.
 */
#pragma once

#include "journal/image.h"

/*
 * GLib's hash of a number is the number itself. Names of messages are close to each other, with gaps
 * that make them fall into the same places of a table.
 */
static inline guint
image_hash(uint64_t number)
{
	return (guint) (number * UINT64_C(0x9E3779B97F4A7C15) >> 32);
}

ImageRecord *image_store(VmqBytes encoded);

GHashTable   *image_messages_new(void);
void          image_forget_messages(Image *image); /* nothing may use them any more */
ImageMessage *image_get_message(Image *image, uint64_t name);
void          image_unref_message(Image *image, ImageMessage *message); /* accepts NULL */
void          image_on_message(Image *image, const Record *record, VmqBytes encoded);
void          image_on_retained(Image *image, const Record *record);

/* Removes the messages that the present unit has left unused, or all that are not used. */
void image_remove_unused(Image *image);
void image_remove_all_unused(Image *image);

GHashTable    *image_deliveries_new(void);
ImageDelivery *image_add_delivery(Image *image, ImageSession *session, ImageMessage *message,
                                  uint64_t key);
void           image_set_receiver(Image *image, ImageDelivery *delivery, VmqBytes encoded);
void           image_remove_delivery(Image *image, ImageDelivery *delivery); /* accepts NULL */
void           image_free_deliveries(Image *image, ImageSession *session); /* not from the table */

/* Around a change of its key or session. It becomes the last one of its session. */
void image_unlink_delivery(Image *image, ImageDelivery *delivery);
void image_link_delivery(Image *image, ImageDelivery *delivery);

void image_on_time(Image *image, const Record *record); /* MESSAGE, SESSION or SEGMENT */
void image_on_process(Image *image);                    /* START */
void image_on_clock(Image *image, const Record *record);

/* All times become readings of the wall clock as it was last. */
void image_use_wall_clock(Image *image);

/* RECORD_ENTRY */
void image_on_entry(Image *image, const Record *record, VmqBytes encoded);

void image_on_segment(ImageSession *session, const Record *record, VmqBytes encoded);
void image_forget_segments(ImageSession *session);
