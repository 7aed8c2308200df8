/* SPDX-License-Identifier: Apache-2.0 */
/* libcurl.h - the settings that all users of libcurl share */
#pragma once

#include <curl/curl.h>

/* A restarted container may have a new address, and libcurl would keep the old one for a minute. */
#define LIBCURL_ADDRESS_CACHE_S 2L

/* Makes the handle look up names again soon, and refuse every scheme but http and https. */
static inline void
libcurl_set_defaults(CURL *easy)
{
	curl_easy_setopt(easy, CURLOPT_DNS_CACHE_TIMEOUT, LIBCURL_ADDRESS_CACHE_S);
#if CURL_AT_LEAST_VERSION(7, 85, 0)
	curl_easy_setopt(easy, CURLOPT_PROTOCOLS_STR, "http,https");
#else
	curl_easy_setopt(easy, CURLOPT_PROTOCOLS, (long) (CURLPROTO_HTTP | CURLPROTO_HTTPS));
#endif
}
