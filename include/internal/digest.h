/* SPDX-License-Identifier: Apache-2.0 */
/*
 * digest.h - digests of settings; not installed, so it may change
 *
 * Settings that mean the same have the same digest, however they are written. The functions that
 * return one may be called on any thread, and the caller frees the result.
 */
#pragma once

#include <vibemq/conf.h>

/* Returns the digest of these strings. Their order and repetitions make no difference. */
VMQ_EXPORT char *vmq_digest_set(const GPtrArray *texts);

/*
 * Returns the digest of a checked section and of the sections in it. Lists count as sets.
 *
 * `keys` has patterns for the keys of options, with spaces between them, such as "!key *". The
 * first that matches decides whether an option counts; with "!" it does not. If none matches,
 * only numbers, switches and choices count, because any text may be a secret or a path.
 */
VMQ_EXPORT char *vmq_digest_section(const VmqConf *section, const char *keys);
