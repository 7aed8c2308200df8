/* SPDX-License-Identifier: Apache-2.0 */
/*
 * commits.h - the functions of run/commit.h without a thread: the test says when a unit is safe
 *
 * Linked before the libraries it replaces run/commit.c.
 *
 * Threads: the functions here on control, while no worker writes.
 */
#pragma once

#include "run/commit.h"

/* The units that were appended and are not safe yet, as Buf. */
const GArray *fake_commits_pending(void);

/*
 * The oldest `n` become safe in one commit, and their workers are told. False if the journal could
 * not be written: then only fake_commits_lose() may follow.
 */
bool fake_commits_sync(unsigned n);

/* The most haste that was asked for since the last call. */
Haste fake_commits_take_haste(void);

/* As the thread does it after each commit: a round may begin. */
void fake_commits_maintain(void);

/* The power fails: what is not safe is lost. */
void fake_commits_lose(void);
