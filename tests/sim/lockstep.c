/* SPDX-License-Identifier: Apache-2.0 */
/* lockstep.c - the channel to the world, and the time and chance that come from there */
#include "lockstep.h"

#include <spawn.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <unistd.h>

#define CHANNEL_FD 200 /* stays open in execve() */
#define EPOCH_S    1800000000

static int64_t now_ms;

int64_t
lockstep_ask(Ask ask, int64_t first, int64_t second, int fd)
{
	_Alignas(struct cmsghdr) char rights[CMSG_SPACE(sizeof(fd))] = {0};

	int64_t       words[] = {ask, first, second}, answer;
	struct msghdr message = {.msg_iov = &(struct iovec){words, sizeof(words)}, .msg_iovlen = 1};

	if (fd >= 0) {
		struct cmsghdr header = {CMSG_LEN(sizeof(fd)), SOL_SOCKET, SCM_RIGHTS};

		memcpy(rights, &header, sizeof(header));
		memcpy(rights + CMSG_LEN(0), &fd, sizeof(fd));
		message.msg_control = rights;
		message.msg_controllen = sizeof(rights);
	}
	if (sendmsg(CHANNEL_FD, &message, MSG_NOSIGNAL) < 0 ||
	    read(CHANNEL_FD, &answer, sizeof(answer)) != sizeof(answer))
		_exit(1); /* no process outlives the world */
	if (fd >= 0)
		close(fd);
	return answer;
}

int64_t
lockstep_now_ms(void)
{
	return now_ms;
}

void
lockstep_wait(int64_t until_ms, bool has_run)
{
	now_ms = lockstep_ask(ASK_WAIT, until_ms, has_run, -1);
}

__attribute__((constructor)) static void
enter_world(void)
{
	g_random_set_seed((guint32) lockstep_ask(ASK_SEED, 0, 0, -1));
	lockstep_wait(0, true);
}

/* A stand-in gets a channel of its own. */
REPLACED(int, posix_spawn, pid_t *pid, const char *path, posix_spawn_file_actions_t *actions,
         const posix_spawnattr_t *attributes, char **arguments, char **environment)
{
	int ends[2];

	if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) != 0 ||
	    posix_spawn_file_actions_adddup2(actions, ends[0], CHANNEL_FD) != 0 ||
	    real_posix_spawn()(pid, path, actions, attributes, arguments, environment) != 0)
		g_error("lockstep: cannot start %s", path);
	close(ends[0]);
	return (int) lockstep_ask(ASK_SPAWN, *pid, 0, ends[1]);
}

REPLACED(int, clock_gettime, clockid_t clock, struct timespec *now)
{
	now->tv_sec = now_ms / 1000 + (clock == CLOCK_REALTIME ? EPOCH_S : 0);
	now->tv_nsec = now_ms % 1000 * 1000000;
	return 0;
}

REPLACED(int, gettimeofday, struct timeval *now, G_GNUC_UNUSED void *zone)
{
	*now = (struct timeval){now_ms / 1000 + EPOCH_S, now_ms % 1000 * 1000};
	return 0;
}

REPLACED(int, getentropy, uint8_t *bytes, size_t size)
{
	for (size_t i = 0; i < size; i++)
		bytes[i] = (uint8_t) g_random_int();
	return 0;
}

REPLACED(ssize_t, getrandom, void *bytes, size_t size, G_GNUC_UNUSED unsigned flags)
{
	fake_getentropy(bytes, size);
	return (ssize_t) size;
}
