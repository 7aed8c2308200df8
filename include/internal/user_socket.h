/* SPDX-License-Identifier: Apache-2.0 */
/*
 * user_socket.h - where a broker that is started by hand has its control socket
 *
 * It is in the folder vibemq-UID below $TMPDIR or /tmp. XDG_RUNTIME_DIR is not used, because
 * vibemqd and vibemqctl must agree: cron and sudo leave it unset, su passes on that of another
 * user, and its folder is deleted at logout, while a broker may keep running.
 *
 * Threads: any.
 */
#pragma once

#include <glib.h>
#include <stdbool.h>

/*
 * Returns the path of the socket, which the caller frees. With `creates`, a missing folder is made.
 * Fails unless the folder belongs to this user and nobody else can enter it, because any user may
 * have created that name. If the folder is missing, the error is G_FILE_ERROR_NOENT.
 */
char *user_socket_get_path(bool creates, GError **error);
