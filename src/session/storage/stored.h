/* SPDX-License-Identifier: Apache-2.0 */
/*
 * stored.h - reads the records of a session, as a journal, another node or a backup has them
 *
 * Threads: any worker; with a session, that of the session.
 */
#pragma once

#include "session/session_priv.h"

typedef enum { FROM_JOURNAL, FROM_MOVE, FROM_BACKUP } Origin;

/* NULL: they are not the records of one session. `stored` belongs to the image. */
Image *stored_read(VmqBytes records, Origin origin, const ImageSession **stored);
void   stored_free(Image *image);

/* `is_written` is false. Its message is NULL if the client has answered with PUBREC. */
Delivery stored_make_delivery(const ImageDelivery *stored);

/* Gives the session its will. `stamp` is that of the will if it is retained. */
void stored_set_will(Session *session, const ImageRecord *stored, VmqStamp stamp);

/* The same for a will from another node, which was stopped during its delay. That delay goes on. */
void stored_resume_will(Session *session, const ImageRecord *stored, uint64_t left_ms);
