/* SPDX-License-Identifier: Apache-2.0 */
/* dead_queue.h - what other files of src/session need to know of the queues of dead_letters.h */
#pragma once

#include "queue/owner.h"
#include "session/kind.h"

typedef struct Session Session;

/* The export or group whose letters and limits it has (table.c); NULL: it is another session. */
const char *dead_letters_get_owner(const Session *session);

/* These three do nothing for other sessions. */
void dead_letters_adopt(Session *session);        /* it was restored, or is arriving */
void dead_letters_forget(const Session *session); /* it ends or leaves */
void dead_letters_note_loss(const Session *session, const QueueLoss *loss);
