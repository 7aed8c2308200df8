/* SPDX-License-Identifier: Apache-2.0 */
/*
 * stream_certificate.h - the certificate that the other end of a stream has shown
 *
 * Threads: the stream's worker.
 */
#pragma once

#include "net/transport.h"

#include <vibemq/stream.h>

/* Returns NULL if the other end has shown none. It is valid until the stream is closed. */
const Certificate *stream_get_certificate(const VmqStream *stream);
