/* SPDX-License-Identifier: Apache-2.0 */
/* known.h - the sessions in the filter of <internal/workers.h>. Threads: the worker of the session. */
#pragma once

void known_add_session(const char *client_id);
void known_remove_session(const char *client_id);
