/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tokens.h - signed tokens as a source: the password or user name of a client is a JSON Web Token
 *
 * The source knows every client that sends a token there, whether or not the token is valid. A signature is
 * verified in less time than a TLS handshake takes, so this happens on the client's worker.
 */
#pragma once

#include "common/source.h"

#include <vibemq/conf.h>

extern const VmqOption tokens_options[];

/*
 * Reads the section `jwt` and the files that it names; NULL with `error` if one of them is wrong.
 *
 * The `client_data` of a client is the Rights in its token, if that has any.
 */
Source *tokens_new(const VmqConf *conf, GError **error);

/* Logs what is doubtful about the keys. Returns whether tokens limit the rights of clients. */
bool tokens_warn(const VmqConf *conf);

/* Both are of tokens_new(), and `later` is asked after `source`. */
void tokens_note_later(Source *source, const Source *later);

/* Whether one of a policy's sources has the key, the issuer and the audience of a connected client's token. */
bool tokens_still_accept(const GPtrArray *sources, const VmqClient *client);

/* Whether the text is a token, also a damaged one, or one behind "Bearer ". */
bool tokens_resembles_one(VmqBytes text);

/* VmqNameReader.read() for a policy with these sources. It verifies nothing. */
char *tokens_read_name(const GPtrArray *sources, VmqBytes username);
