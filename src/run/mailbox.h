/* SPDX-License-Identifier: Apache-2.0 */
/*
 * mailbox.h - a queue that passes mail from any thread to the worker that owns it
 *
 * A piece of mail is a struct whose first member is a Mail. Mail from one thread stays in order. A
 * file descriptor wakes the owner, once for all mail that is waiting.
 *
 * Owner:   a worker.
 * Memory:  mailbox_post() takes the mail over. Exactly one of its functions open() and drop() is
 *          called, once, and frees it.
 */
#pragma once

#include <vibemq/types.h>

typedef struct Mail Mail;
struct Mail {
	Mail *next;
	void (*open)(Mail *mail); /* on the receiving worker */
	void (*drop)(Mail *mail); /* instead, on any thread, if the mailbox is closed */
};

typedef struct Mailbox Mailbox;

Mailbox *mailbox_new(void);
void     mailbox_free(Mailbox *box);         /* drops the mail inside; accepts NULL */
int      mailbox_get_fd(const Mailbox *box); /* readable while there is mail */

void mailbox_post(Mailbox *box, Mail *mail); /* on any thread */
void mailbox_open_all(Mailbox *box);         /* on the owner's thread */
void mailbox_close(Mailbox *box);            /* on any thread; drops all mail from now on */

/*
 * The same on the owner's thread, without the descriptor. After such a post no mail wakes the owner,
 * so it must open the mailbox quietly before it sleeps.
 */
void mailbox_post_quietly(Mailbox *box, Mail *mail);
void mailbox_open_quietly(Mailbox *box);

void mailbox_set_asleep(Mailbox *box, bool is_asleep); /* on the owner's thread */
bool mailbox_is_idle(Mailbox *box); /* on any thread: the owner sleeps, and has no mail */
