/* SPDX-License-Identifier: Apache-2.0 */
/* section.c - tells an empty section from one that was left out */
#include <internal/section.h>

#include "conf/node.h"

const VmqConf *
vmq_conf_get_written(const VmqConf *conf, const char *key)
{
	const VmqConf *section = vmq_conf_get(conf, key);

	return section != NULL && !section->is_added ? section : NULL;
}
