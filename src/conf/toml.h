/* SPDX-License-Identifier: Apache-2.0 */
/*
 * toml.h - reads TOML into a configuration tree, to say how it is written in YAML
 *
 * No setting is ever taken from this tree. It knows tables, lists of tables, dotted keys, arrays,
 * inline tables and strings of one line. All other values are the text that was written.
 */
#pragma once

#include "conf/node.h"

/* `text` is UTF-8 with LF. NULL with the number of the line that cannot be read. */
VmqConf *toml_read(const char *text, unsigned *bad_line);
