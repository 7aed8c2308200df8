/* SPDX-License-Identifier: Apache-2.0 */
/* release.h - which versions of vibemq may share a cluster */
#pragma once

#include <glib.h>
#include <stdbool.h>

#define RELEASE_GAP_ADVICE                                                                        \
	"they are more than one release apart, which is not supported: upgrade the older nodes, " \
	"one release at a time"

/*
 * Returns whether `newer` is more than one release after `older`. Both are versions such as "1.2.0", whose third
 * number does not count. 1.0 may follow any 0.x. Returns false if a text is no version.
 */
static inline bool
release_is_skipped(const char *older, const char *newer)
{
	const char *texts[] = {older, newer};
	guint64     major[2], minor[2];

	for (unsigned i = 0; i < 2; i++) {
		char *end;

		major[i] = g_ascii_strtoull(texts[i], &end, 10);
		if (*end != '.')
			return false;
		minor[i] = g_ascii_strtoull(end + 1, NULL, 10);
	}
	if (major[1] == major[0])
		return minor[1] > minor[0] + 1;
	return major[1] > major[0] + 1 || (major[1] > major[0] && minor[1] > 0);
}
