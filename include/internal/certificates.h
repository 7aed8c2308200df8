/* SPDX-License-Identifier: Apache-2.0 */
/*
 * certificates.h - tells the log, the verdict and the metrics which certificates a plugin presents,
 * and changes which ones it accepts
 *
 * `kind` is a word such as "bridge", and `name` tells those of one kind apart. Both are copied.
 * In on_check, if vmq_checks_all() is true, adding a certificate only warns if it is not valid now.
 *
 * Threads: control.
 */
#pragma once

#include <vibemq/stream.h>

/* `tls` may be NULL, or have no certificate. No reference to it is kept. */
VMQ_EXPORT void vmq_certificates_add(const char *kind, const char *name, const VmqTls *tls);

/* For a PEM file that a library reads for each connection, so that a renewal needs no reload. NULL: none. */
VMQ_EXPORT void vmq_certificates_add_file(const char *kind, const char *name, const char *path);

/* Call this before adding those of a new configuration. NULL stands for all kinds. */
VMQ_EXPORT void vmq_certificates_remove(const char *kind);

/*
 * Lets a VmqTls of vmq_tls_new_for_server() accept a certificate for any host. Its authority and its
 * dates are still checked. Call this before the first stream uses it.
 */
VMQ_EXPORT void vmq_tls_accept_any_host(VmqTls *tls);

/* Makes a VmqTls of vmq_tls_new_for_server() refuse TLS 1.2. Call this before a stream uses it. */
VMQ_EXPORT void vmq_tls_require_1_3(VmqTls *tls);
