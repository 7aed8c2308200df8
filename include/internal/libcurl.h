/* SPDX-License-Identifier: Apache-2.0 */
/* libcurl.h - what the plugins must do differently for some versions of libcurl */
#pragma once

#include <curl/curl.h>

/* Makes the handle refuse every URL whose scheme is not http or https. */
static inline void
libcurl_allow_only_http(CURL *easy)
{
#if CURL_AT_LEAST_VERSION(7, 85, 0)
	curl_easy_setopt(easy, CURLOPT_PROTOCOLS_STR, "http,https");
#else
	curl_easy_setopt(easy, CURLOPT_PROTOCOLS, (long) (CURLPROTO_HTTP | CURLPROTO_HTTPS));
#endif
}
