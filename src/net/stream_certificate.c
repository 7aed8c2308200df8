/* SPDX-License-Identifier: Apache-2.0 */
/* stream_certificate.c - the certificate that the other end of a stream has shown */
#include "net/stream_certificate.h"

#include "net/stream_priv.h"

const Certificate *
stream_get_certificate(const VmqStream *stream)
{
	return stream->transport != NULL ? transport_get_certificate(stream->transport) : NULL;
}
