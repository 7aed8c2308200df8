/* SPDX-License-Identifier: Apache-2.0 */
/* folding.h - finds SQL comments that YAML has joined with later lines; not installed */
#pragma once

#include <vibemq/conf.h>

/*
 * Whether YAML has joined a "--" comment with a later line that is no comment, and so has disabled
 * that line. Each style but "|" joins lines. `offset` is where the comment begins in the value of
 * `key`: the caller finds the comments, because each SQL dialect has its own quotes. Any thread.
 */
VMQ_EXPORT bool vmq_conf_comment_hides_line(const VmqConf *conf, const char *key, size_t offset);

/* Whether such a line looks like SQL. If none does, a program has probably wrapped a long comment. */
VMQ_EXPORT bool vmq_conf_comment_hides_sql(const VmqConf *conf, const char *key, size_t offset);
