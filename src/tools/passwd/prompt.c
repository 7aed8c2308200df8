/* SPDX-License-Identifier: Apache-2.0 */

#include "tools/passwd/prompt.h"

#include "common/wipe.h"

#include <vibemq/text.h>

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <termios.h>
#include <unistd.h>

/* More than a password may have, so that one that is too long is not cut to a valid one. */
#define MAX_LINE 1024u

static volatile sig_atomic_t interrupted; /* the signal that came, or 0 */

static void
on_signal(int signal)
{
	interrupted = signal;
}

static void
refuse(GError **error, const char *why)
{
	g_set_error_literal(error, G_FILE_ERROR, G_FILE_ERROR_INVAL, why);
}

static char *
decode(VmqBytes line, GError **error)
{
	g_autoptr(VmqText) text = vmq_text_new(line, "standard input", VMQ_TEXT_OR_BYTES, error);
	g_autofree char *doubt = NULL;
	char *password = text != NULL ? g_strdup(vmq_text_get_secret(text, &doubt)) : NULL;

	if (doubt != NULL)
		fprintf(stderr, "%s: warning: %s\n", program_invocation_short_name, doubt);
	return password;
}

/*
 * Reads one line, byte by byte, so that the rest of the input stays unread.
 *
 * `while_waiting` is the signal mask during ppoll(). The caller blocks signals at all other times: none is
 * missed before the wait, and none interrupts anything else. NULL: no signals are blocked.
 */
static char *
read_line(const sigset_t *while_waiting, GError **error)
{
	struct pollfd input = {.fd = STDIN_FILENO, .events = POLLIN};
	char          line[MAX_LINE];
	size_t        length = 0;
	char         *password = NULL;

	for (;;) {
		char    byte;
		ssize_t n = ppoll(&input, 1, NULL, while_waiting) < 0
		                    ? -1
		                    : read(STDIN_FILENO, &byte, 1);

		if (n < 0 && errno == EINTR && !interrupted)
			continue;
		if (n < 0) {
			refuse(error, interrupted ? "interrupted" : g_strerror(errno));
			break;
		}
		if (n == 0 || byte == '\n') {
			password = decode((VmqBytes){(const uint8_t *) line, length}, error);
			break;
		}
		if (byte == '\0') {
			refuse(error, "the password contains a NUL byte; if it is UTF-16, give it "
			              "as UTF-8");
			break;
		}
		if (length == MAX_LINE) {
			refuse(error, "the password is too long");
			break;
		}
		line[length++] = byte;
	}
	explicit_bzero(line, sizeof line);
	return password;
}

static char *
ask(const char *text, const char *user, const sigset_t *while_waiting, GError **error)
{
	fprintf(stderr, "%s %s: ", text, user);

	char *password = read_line(while_waiting, error);

	fputc('\n', stderr); /* the terminal does not show the user's Enter */
	return password;
}

static char *
ask_twice(const char *user, const sigset_t *while_waiting, GError **error)
{
	char *first = ask("Password for", user, while_waiting, error);
	char *second =
		first != NULL ? ask("Repeat the password for", user, while_waiting, error) : NULL;

	if (second != NULL && strcmp(first, second) != 0) {
		refuse(error, "the two passwords differ");
		wipe_free(g_steal_pointer(&second));
	}
	if (second == NULL)
		wipe_free(g_steal_pointer(&first));
	wipe_free(second);
	return first;
}

char *
prompt_password(const char *user, GError **error)
{
	static const int end_signals[] = {SIGINT, SIGTERM, SIGHUP, SIGQUIT};
	struct sigaction action = {.sa_handler = on_signal}, old[G_N_ELEMENTS(end_signals)];
	struct termios   shown, hidden;
	sigset_t         blocked, before;

	if (tcgetattr(STDIN_FILENO, &shown) < 0)
		return read_line(NULL, error);

	sigemptyset(&blocked);
	for (size_t i = 0; i < G_N_ELEMENTS(end_signals); i++)
		sigaddset(&blocked, end_signals[i]);
	sigprocmask(SIG_BLOCK, &blocked, &before);
	for (size_t i = 0; i < G_N_ELEMENTS(end_signals); i++)
		sigaction(end_signals[i], &action, &old[i]);
	hidden = shown;
	hidden.c_lflag &= ~(tcflag_t) ECHO;
	tcsetattr(STDIN_FILENO, TCSAFLUSH, &hidden);

	char *password = ask_twice(user, &before, error);

	tcsetattr(STDIN_FILENO, TCSAFLUSH, &shown);
	for (size_t i = 0; i < G_N_ELEMENTS(end_signals); i++)
		sigaction(end_signals[i], &old[i], NULL);
	sigprocmask(SIG_SETMASK, &before, NULL);
	if (interrupted) {
		wipe_free(g_steal_pointer(&password));
		raise(interrupted); /* ends the program, and the shell sees which signal it was */
	}
	return password;
}
