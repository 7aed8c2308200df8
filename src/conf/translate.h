/* SPDX-License-Identifier: Apache-2.0 */
/*
 * translate.h - says how a TOML file of the broker VibeMQ is written for vibemqd
 *
 * The result is for people to read and save. It never has a password or a hash, because it may be
 * logged. It names each line that it has not translated, and the defaults that differ.
 */
#pragma once

#include "conf/node.h"

/* Returns YAML with comments, to be freed. `toml` is from toml_read(), and is changed. */
char *translate_toml(VmqConf *toml);
