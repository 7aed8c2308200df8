/* SPDX-License-Identifier: Apache-2.0 */
/* value.h - a payload as a member of a line */
#pragma once

#include <vibemq/control.h>

/* How much of a payload is shown in a list of topics, and elsewhere. */
#define VALUE_PREVIEW_BYTES 200
#define VALUE_MAX_BYTES     (64 * 1024)

/* clang-format off */
#define VALUE_ARGUMENT {.name = VMQ_ARGUMENT_VALUES, .help = "show the payloads"}
/* clang-format on */

/*
 * Does nothing unless the request has VALUE_ARGUMENT. `start` is the beginning of a payload that
 * has `size` bytes, of which at most `most` are shown: as "value" if they are text, and otherwise
 * as "value_base64".
 */
void value_put(const VmqRequest *request, VmqAnswer *answer, VmqBytes start, size_t size,
               size_t most);
