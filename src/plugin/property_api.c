/* SPDX-License-Identifier: Apache-2.0 */
/* property_api.c - the functions of <vibemq/property.h> */
#include <vibemq/property.h>

#include "mqtt/property.h"

bool
vmq_property_next(VmqBytes *rest, VmqProperty *property)
{
	MqttProperty next;

	if (!mqtt_property_next(rest, &next))
		return false;
	*property = (VmqProperty){(VmqPropertyId) next.id, next.number, next.name, next.value};
	return true;
}

bool
vmq_property_find(VmqBytes properties, VmqPropertyId id, VmqProperty *property)
{
	while (vmq_property_next(&properties, property))
		if (property->id == id)
			return true;
	return false;
}

bool
vmq_property_find_user(VmqBytes properties, const char *name, VmqBytes *value)
{
	for (VmqProperty one; vmq_property_next(&properties, &one);) {
		if (one.id == VMQ_PROPERTY_USER && one.name.size == strlen(name) &&
		    memcmp(one.name.data, name, one.name.size) == 0) {
			*value = one.value;
			return true;
		}
	}
	return false;
}
