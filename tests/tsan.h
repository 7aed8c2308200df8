/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tsan.h - tells the thread sanitizer about GLib's counts of references
 *
 * What a thread did before it released its reference happens before the object is cleared. GLib is
 * not built with the sanitizer, which would report a race between the two. With
 * --enable-sanitize=thread, every file is compiled with this header.
 */
#pragma once

#ifdef __SANITIZE_THREAD__
#	include <glib.h>
#	include <sanitizer/tsan_interface.h>

static _Thread_local GDestroyNotify tsan_box_clear;

static inline void
tsan_on_last_release(void *box)
{
	__tsan_acquire(box);
	if (tsan_box_clear != NULL)
		tsan_box_clear(box);
}

static inline void
tsan_box_release_full(void *box, GDestroyNotify clear)
{
	__tsan_release(box);
	tsan_box_clear = clear;
	g_atomic_rc_box_release_full(box, tsan_on_last_release);
}

static inline void
tsan_box_release(void *box)
{
	tsan_box_release_full(box, NULL);
}

static inline gboolean
tsan_count_dec(gatomicrefcount *count)
{
	__tsan_release(count);
	if (!g_atomic_ref_count_dec(count))
		return FALSE;
	__tsan_acquire(count);
	return TRUE;
}

#	undef g_atomic_ref_count_dec
#	define g_atomic_ref_count_dec       tsan_count_dec
#	define g_atomic_rc_box_release      tsan_box_release
#	define g_atomic_rc_box_release_full tsan_box_release_full
#endif
