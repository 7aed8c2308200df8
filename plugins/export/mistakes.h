/* SPDX-License-Identifier: Apache-2.0 */
/* mistakes.h - recognises queries that compile, but hardly do what their author wants */
#pragma once

/* Returns a warning for the first usual mistake that it finds, or NULL. `select` may be NULL. */
const char *mistakes_find(const char *select);
