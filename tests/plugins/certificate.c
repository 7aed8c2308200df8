/* SPDX-License-Identifier: Apache-2.0 */
/* certificate.c - logs the fingerprint of each client's certificate */
#include "tiny.h"

static VmqVerdict
on_connect(void *state, VmqConnect *connect, G_GNUC_UNUSED VmqTicket ticket)
{
	g_autoptr(GBytes) certificate = vmq_client_get_certificate(connect);
	g_autofree char *sum =
		certificate != NULL ? g_compute_checksum_for_bytes(G_CHECKSUM_SHA256, certificate)
				    : NULL;

	tiny_say(state, "certificate", "%s", tiny_or_none(sum));
	return VMQ_NEXT;
}

TINY_PLUGIN(certificate, .on_connect = on_connect);
