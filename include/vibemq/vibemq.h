/* SPDX-License-Identifier: Apache-2.0 */
/*
 * vibemq.h - includes the headers that most plugins need
 *
 * These are included separately: control.h, hash.h, http.h, and those for clusters and storage
 * (journal.h, move.h, presence.h, registry.h, replicas.h, segment.h and tap.h).
 */
#pragma once

#include <vibemq/plugin.h>
#include <vibemq/text.h>
