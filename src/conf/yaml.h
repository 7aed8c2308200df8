/* SPDX-License-Identifier: Apache-2.0 */
/*
 * yaml.h - reads YAML into a configuration tree
 *
 * It reads mappings, sequences and scalars, in block or flow style, of one document. Anchors,
 * aliases, tags and keys that appear twice are errors.
 *
 * In scalars, ${VAR} is replaced by the environment variable VAR; ${VAR:-text} by VAR, or by `text`
 * if VAR is not set or empty; and $$ by a dollar sign.
 *
 * Fails: an error names the file, line and column.
 */
#pragma once

#include "conf/node.h"

#define YAML_MAX_DEPTH 16
#define YAML_MAX_BYTES (4 * 1024 * 1024)
#define YAML_MAX_NODES 100000
#define YAML_MAX_TEXT  (64 * 1024) /* of one scalar, after its variables were replaced */

/* For the files of vmq_conf_load(). An ACL file with a role for each user has about 12 values for one. */
#define YAML_LARGE_BYTES (64 * 1024 * 1024)
#define YAML_LARGE_NODES 3000000

/*
 * An empty text gives an empty mapping, and "key:" a scalar whose text is NULL. `file` is the name
 * for error messages.
 */
VmqConf *yaml_read(const char *text, size_t size, const char *file, GError **error);

/* The same with another limit for the values. The caller limits the size. */
VmqConf *yaml_read_up_to(const char *text, size_t size, const char *file, unsigned max_nodes,
                         GError **error);

/* Whether a text begins with "[" or "- ". "[::1]:7946" does not count. */
bool yaml_begins_list(const char *text);

/* Reads a list from a variable, and replaces nothing in it. All nodes get `place`. NULL: it is no list. */
VmqConf *yaml_read_list(const char *text, NodePlace place);
