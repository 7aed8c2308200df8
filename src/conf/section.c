/* SPDX-License-Identifier: Apache-2.0 */
/* section.c - tells how a section or a value was written */
#include <internal/section.h>

#include "conf/node.h"

const VmqConf *
vmq_conf_get_written(const VmqConf *conf, const char *key)
{
	const VmqConf *section = vmq_conf_get(conf, key);

	return section != NULL && !section->is_added ? section : NULL;
}

bool
vmq_conf_is_folded(const VmqConf *conf, const char *key)
{
	const NodeEntry *entry = node_find(conf, key);

	return entry != NULL && entry->value->is_folded;
}
