/* SPDX-License-Identifier: Apache-2.0 */
/*
 * version.h - what this daemon was built from
 *
 * make writes the definitions (local.mk), so that a new commit compiles only them.
 */
#pragma once

/* The short id of the commit; empty if the source was no git repository. */
extern const char version_commit[];

/* "1.2.0 (1a2b3c4)", or "1.2.0" without a commit. */
extern const char version_text[];
