/* SPDX-License-Identifier: Apache-2.0 */
/* conn_filters.h - the checks of SUBSCRIBE, for predictions; conn_priv.h has the rest of conn_filters.c */
#pragma once

#include "net/conn_priv.h"

/*
 * Returns why the limits refuse the filter `asked`, or NULL. Sets *filter to what the session would
 * store, which the caller frees. Reads only the client, the mount point and the limits of `conn`.
 */
const char *conn_predict_filter(const Conn *conn, const char *asked, char **filter);
