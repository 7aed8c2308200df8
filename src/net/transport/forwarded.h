/* SPDX-License-Identifier: Apache-2.0 */
/* forwarded.h - the address of a client whose HTTP request has come through proxies */
#pragma once

#include "net/transport/address.h"
#include "net/transport/networks.h"

#include <vibemq/http.h>

/*
 * Each proxy appends the address that it sees to X-Forwarded-For, and the client may have written anything
 * before that. So the field is read from its end, as long as `address` is that of a trusted proxy; at first
 * it is where the request has come from. The port becomes 0 unless a proxy tells it.
 *
 * False if a trusted proxy has written something that is no address.
 */
bool forwarded_find_client(const VmqHttpRequest *request, const Networks *trusted,
                           char address[ADDRESS_TEXT_BYTES]);
