/* SPDX-License-Identifier: Apache-2.0 */
/*
 * trust.h - the authorities for https, parsed once for all connections
 *
 * libcurl would parse them for each connection, which takes tens of milliseconds for those of a system.
 *
 * Threads: one at a time.
 */
#pragma once

#include <vibemq/types.h>

#include <curl/curl.h>

typedef struct Trust Trust;

Trust *trust_new(GBytes *pem); /* NULL: the authorities of the system */
void   trust_free(Trust *trust);

/* Slow, and may block. What it cannot read is not trusted. */
void trust_load(Trust *trust);

/* The request trusts only these. It must not begin before trust_load() has returned. */
void trust_apply(Trust *trust, CURL *easy);

bool trust_has_certificate(VmqBytes pem);
