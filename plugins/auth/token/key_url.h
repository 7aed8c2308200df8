/* SPDX-License-Identifier: Apache-2.0 */
/*
 * key_url.h - a JSON Web Key Set that is fetched from a URL, and kept up to date
 *
 * It is fetched at the start, after each `refresh`, and for a client whose token no key verifies. Such
 * a client waits for the answer. After a fetch for a client there is a pause of `min_refresh`, in which
 * such clients are refused, so strangers cannot make the broker flood the issuer.
 *
 * A set replaces the one before it. If a fetch fails, the old keys stay, also across a reload.
 *
 * Threads: worker 0, unless a function says otherwise.
 */
#pragma once

#include "token/keys.h"

#include <vibemq/conf.h>
#include <vibemq/hooks.h>

typedef struct KeyUrl KeyUrl;

/* Whether the option `keys` is a URL, and no file. */
bool key_url_is_meant(const VmqConf *conf);

/* Reads the section `jwt`. It needs no event loop, and fetches nothing. NULL with `error`. */
KeyUrl *key_url_new(const VmqConf *conf, GError **error);
void    key_url_free(KeyUrl *url); /* when no worker uses it any more; accepts NULL */

void key_url_warn(const VmqConf *conf);

/* Registers the counters, and lets each new KeyUrl fetch its keys. Call it in init() and after a reload. */
void key_url_start_all(void);

/* Any worker. The keys are valid until the end of its turn. */
const Keys *key_url_get_keys(KeyUrl *url);
bool        key_url_is_failing(KeyUrl *url); /* the last fetch has failed */

/* Any worker. Like keys_have(), but true while no keys have come. Each new set causes a review of all sessions. */
bool key_url_may_have(KeyUrl *url, uint32_t digest);

/*
 * Any worker. False: there is a pause. True: the caller returns VMQ_PENDING, and the broker asks it again
 * after a fetch. `tried` are the keys that did not verify the token: if others have come since, there is no
 * further fetch.
 */
bool key_url_wait(KeyUrl *url, const Keys *tried, VmqTicket ticket);
