/* SPDX-License-Identifier: Apache-2.0 */
/*
 * journal.c - keeps the journal in the file `word`: each unit with its size in front
 *
 * It does not sync: its tests end the process, not the machine. While there is a file with the same
 * name and ".slow" behind it, nothing is written. ".full" makes the journal full, and
 * ".small" leaves it room for 10,000 bytes. With ".stalled" no commit finds space. At the start, ".draft"
 * makes it begin with a round, and with ".lazy" acknowledgements do not wait for it.
 * ".slow-round" makes a round due, and then becomes ".slow".
 */
#include "tiny.h"

#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include <vibemq/journal.h>

/* A round is due when this much was written since the last one, and twice as much as it wrote. */
#define ROUND_BYTES 50000

typedef struct {
	Tiny *tiny;
	int   fd;
	off_t kept;  /* what the last round has left */
	off_t round; /* where the present one began */
	off_t most;  /* the largest commit since then */
} File;

static off_t
size_of(const File *file)
{
	return lseek(file->fd, 0, SEEK_END);
}

static bool
has_flag(const File *file, const char *suffix)
{
	g_autofree char *path = g_strconcat(file->tiny->word, suffix, NULL);

	return access(path, F_OK) == 0;
}

static bool
commit(void *store, const VmqBytes *units, size_t *n)
{
	File *file = store;
	off_t before = size_of(file);

	while (has_flag(file, ".slow"))
		g_usleep(1000);
	if (has_flag(file, ".stalled"))
		*n = 0;
	for (size_t i = 0; i < *n; i++) {
		uint32_t size = (uint32_t) units[i].size;

		if (write(file->fd, &size, sizeof(size)) != sizeof(size) ||
		    write(file->fd, units[i].data, size) != (ssize_t) size)
			return false;
	}
	file->most = MAX(file->most, size_of(file) - before);
	return true;
}

static bool
round_is_due(void *store)
{
	const File      *file = store;
	g_autofree char *wish = g_strconcat(file->tiny->word, ".slow-round", NULL);
	g_autofree char *slow = g_strconcat(file->tiny->word, ".slow", NULL);

	return rename(wish, slow) == 0 || size_of(file) > 3 * file->kept + ROUND_BYTES;
}

static void
round_begin(void *store)
{
	File *file = store;

	file->round = size_of(file);
	file->most = 0;
}

static bool
starts_with_round(void *store)
{
	round_begin(store);
	return has_flag(store, ".draft");
}

/* Replaces the file by a new one with all that was written since the round began. */
static void
round_end(void *store)
{
	File            *file = store;
	size_t           size = (size_t) (size_of(file) - file->round);
	g_autofree char *content = g_malloc(size);
	g_autofree char *path = g_strconcat(file->tiny->word, ".new", NULL);
	int              fd = open(path, O_RDWR | O_CREAT | O_TRUNC | O_APPEND | O_CLOEXEC, 0600);

	g_assert(pread(file->fd, content, size, file->round) == (ssize_t) size);
	g_assert(write(fd, content, size) == (ssize_t) size);
	g_assert(rename(path, file->tiny->word) == 0);
	close(file->fd);
	file->fd = fd;
	file->kept = (off_t) size;
	vmq_info("tiny", "round: %zu bytes, at most %zu at once", size, (size_t) file->most);
}

static bool
maintain(void *store)
{
	const File      *file = store;
	g_autofree char *full = g_strconcat(file->tiny->word, ".full", NULL);
	g_autofree char *small = g_strconcat(file->tiny->word, ".small", NULL);

	vmq_journal_set_room(file->tiny->host, access(small, F_OK) == 0 ? 10000 : UINT64_MAX, 0);
	vmq_journal_set_full(file->tiny->host, access(full, F_OK) == 0);
	return false;
}

static const VmqJournalOps ops = {.commit = commit,
                                  .round_is_due = round_is_due,
                                  .round_begin = round_begin,
                                  .round_end = round_end,
                                  .starts_with_round = starts_with_round,
                                  .maintain = maintain};

/*
 * Returns the size of the whole units. After a crash, a part of another one may follow, which must be
 * removed: nobody could read what is written behind it.
 */
static off_t
replay(Tiny *tiny)
{
	g_autofree char *content = NULL;
	gsize            left = 0;
	uint32_t         size;
	off_t            whole = 0;
	unsigned         n = 0;

	g_file_get_contents(tiny->word, &content, &left, NULL);
	for (const char *at = content; left >= sizeof(size); at += size, left -= size) {
		memcpy(&size, at, sizeof(size));
		at += sizeof(size);
		left -= sizeof(size);
		if (left < size)
			break;
		g_assert(vmq_journal_replay(tiny->host, (VmqBytes){(const uint8_t *) at, size}));
		whole += (off_t) (sizeof(size) + size);
		n++;
	}
	tiny_say(tiny, "replay", "%u units", n);
	return whole;
}

static void *
init(VmqHost *host, const VmqConf *conf, GError **error)
{
	File *file = g_new0(File, 1);
	off_t whole;

	file->tiny = tiny_init(host, conf, error);
	whole = replay(file->tiny);
	file->fd = open(file->tiny->word, O_RDWR | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
	g_assert(file->fd >= 0 && ftruncate(file->fd, whole) == 0);
	g_assert(vmq_journal_open(host, &ops, file, has_flag(file, ".lazy") ? 1000 : 0));
	return file;
}

static void
exit_(void *state)
{
	File *file = state;

	close(file->fd);
	tiny_exit(file->tiny);
	g_free(file);
}

VMQ_PLUGIN_DEFINE(journal, "A journal in a file", tiny_options, NULL, init, exit_);
