/* SPDX-License-Identifier: Apache-2.0 */
/*
 * certificates.h - when the certificates expire that listeners and plugins present or trust
 *
 * Threads: control.
 */
#pragma once

#include <internal/certificates.h>

#define CERTIFICATE_OF_LISTENER "listener"

typedef struct {
	const char *kind, *name;
	int64_t     expires_s;    /* from now; negative when one has expired */
	int64_t     alert_s;      /* the same; INT64_MAX while a short life is not near its end */
	bool        is_client_ca; /* it stands for the authorities that a listener trusts */
	bool        is_early;     /* a certificate or the crl is not valid yet */
} CertificateInfo;

/* The certificates of the owner with the number `i`, counted from 0. False: there are no more. */
bool certificates_get(unsigned i, CertificateInfo *info);

/* For --check-config: from now on, adding a certificate only warns if it is not valid now. */
void certificates_begin_config_check(void);
bool certificates_is_config_check(void);

/* Logs those that have expired or will soon: when that begins, and then daily. Call it every few seconds. */
void certificates_check(void);
