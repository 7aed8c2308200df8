/* SPDX-License-Identifier: Apache-2.0 */
/* signals.c - turns signals into calls on the loop of the main thread */
#include "daemon/signals.h"

#include <vibemq/log.h>
#include <vibemq/loop.h>

#include <glib.h>
#include <signal.h>
#include <sys/signalfd.h>
#include <unistd.h>

static struct {
	int       fd;
	VmqWatch *watch; /* NULL: there is no `fd` either */
	void (*stop)(const char *signal_name);
	void (*reload)(void);

	sigset_t mask_before; /* of the last signals_block() */
} signals;

static sigset_t
stop_signals(void)
{
	sigset_t set;

	sigemptyset(&set);
	sigaddset(&set, SIGTERM);
	sigaddset(&set, SIGINT);
	return set;
}

static sigset_t
all_signals(void)
{
	sigset_t set = stop_signals();

	sigaddset(&set, SIGHUP);
	/* Operators send these to other daemons. By default they would end the process. */
	sigaddset(&set, SIGUSR1);
	sigaddset(&set, SIGUSR2);
	sigaddset(&set, SIGALRM);
	return set;
}

void
signals_block(void)
{
	sigset_t set = all_signals();

	signal(SIGPIPE, SIG_IGN);
	sigprocmask(SIG_BLOCK, &set, &signals.mask_before);
}

/*
 * A thread that was started after signals_allow_stop() never blocks these signals, so it passes them
 * on to the main thread. That one runs this handler only while it does not block them.
 */
static void
on_unblocked_stop(int number)
{
	sigset_t set = stop_signals();

	if (gettid() != getpid()) {
		tgkill(getpid(), getpid(), number);
		return;
	}
	signal(number, SIG_DFL);
	sigprocmask(SIG_UNBLOCK, &set, NULL);
	raise(number);
	_exit(128 + number); /* process 1 of a container ignores a signal without a handler */
}

void
signals_allow_stop(void)
{
	const struct sigaction action = {.sa_handler = on_unblocked_stop,
	                                 .sa_flags = SA_RESTART | SA_ONSTACK};
	sigset_t               set = stop_signals();

	if (sigismember(&signals.mask_before, SIGTERM))
		return;
	sigaction(SIGTERM, &action, NULL);
	sigaction(SIGINT, &action, NULL);
	sigprocmask(SIG_UNBLOCK, &set, NULL);
}

/* One read in a turn, which has each signal once: SIGHUP may come again before each reload has ended. */
static void
on_signal(int fd, G_GNUC_UNUSED VmqIo ready, G_GNUC_UNUSED void *unused)
{
	struct signalfd_siginfo pending[8];
	ssize_t n = read(fd, pending, sizeof(pending)) / (ssize_t) sizeof(pending[0]);

	for (ssize_t i = 0; i < n; i++) {
		struct signalfd_siginfo info = pending[i];

		if (info.ssi_signo == SIGHUP)
			signals.reload();
		else if (info.ssi_signo == SIGTERM || info.ssi_signo == SIGINT)
			signals.stop(info.ssi_signo == SIGTERM ? "SIGTERM" : "SIGINT");
		else
			vmq_info("broker",
			         "signal %u (%s) ignored; SIGHUP reloads the configuration, "
			         "SIGTERM stops the broker",
			         info.ssi_signo, g_strsignal((int) info.ssi_signo));
	}
}

void
signals_watch(void (*stop)(const char *signal_name), void (*reload)(void))
{
	sigset_t set = reload != NULL ? all_signals() : stop_signals();
	int      old_fd = signals.watch != NULL ? signals.fd : -1;

	vmq_watch_free(signals.watch);
	signals.stop = stop;
	signals.reload = reload;
	signals.fd = signalfd(old_fd, &set, SFD_NONBLOCK | SFD_CLOEXEC);
	g_assert(signals.fd >= 0);
	signals.watch = vmq_watch_new(signals.fd, VMQ_IO_READ, on_signal, NULL);
}

void
signals_put_back(void)
{
	sigset_t none;

	sigemptyset(&none);
	signals.fd = signalfd(signals.fd, &none, 0);
	g_assert(signals.fd >= 0);
	kill(getpid(), SIGTERM);
}

void
signals_unwatch(void)
{
	if (signals.watch == NULL)
		return;
	g_clear_pointer(&signals.watch, vmq_watch_free);
	close(signals.fd);
}
