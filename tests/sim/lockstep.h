/* SPDX-License-Identifier: Apache-2.0 */
/*
 * lockstep.h - with lockstep.so in LD_PRELOAD, a program runs only while world.py waits for it
 *
 * The library replaces the functions of libc through which time, chance and the network reach a
 * broker. Only one thread runs at a time, so the library has no locks.
 */
#pragma once

#include <dlfcn.h>
#include <glib.h>
#include <stdbool.h>
#include <stdint.h>

#include <vibemq/abi.h>

/* Defines a function of another library. real_NAME() returns the original. */
#define REPLACED(result, name, ...)                                                            \
	VMQ_EXPORT result                             fake_##name(__VA_ARGS__) __asm__(#name); \
	G_GNUC_UNUSED static __typeof__(&fake_##name) real_##name(void)                        \
	{                                                                                      \
		static void *found;                                                            \
		if (found == NULL)                                                             \
			found = dlsym(RTLD_NEXT, #name);                                       \
		return found;                                                                  \
	}                                                                                      \
	result fake_##name(__VA_ARGS__)

#define NEVER INT64_MAX

/* world.py has the same numbers. */
typedef enum {
	ASK_SEED,
	ASK_WAIT,    /* until when, and whether a thread has run; the answer is the time */
	ASK_SPAWN,   /* a new process and its channel */
	ASK_BIND,    /* host, port and a socket; the answer is the port */
	ASK_CONNECT, /* host, port and a socket */
} Ask;

/* Returns the world's answer. `fd` is given away, unless it is -1. */
int64_t lockstep_ask(Ask ask, int64_t first, int64_t second, int fd);

int64_t lockstep_now_ms(void);

/* Returns at `until_ms`, or earlier if a descriptor may have become ready. */
void lockstep_wait(int64_t until_ms, bool has_run);
