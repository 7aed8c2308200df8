/* SPDX-License-Identifier: Apache-2.0 */
/* value.h - adds the payload of a message to a JSON line of a command's answer */
#pragma once

#include <vibemq/control.h>

/* A list of topics shows only a preview of each payload. Other answers show up to the maximum. */
#define VALUE_PREVIEW_BYTES 200
#define VALUE_MAX_BYTES     (64 * 1024)

/* clang-format off */
#define VALUE_ARGUMENT {.name = VMQ_ARGUMENT_VALUES, .help = "show the payloads"}
/* clang-format on */

/*
 * Adds up to `most` bytes of a payload to the current line: as "value" if they are UTF-8, and
 * otherwise as "value_base64". `start` holds the beginning of the payload, and `size` is its full
 * size. Does nothing unless the request asks for payloads with VALUE_ARGUMENT.
 */
void value_put(const VmqRequest *request, VmqAnswer *answer, VmqBytes start, size_t size,
               size_t most);
