/* SPDX-License-Identifier: Apache-2.0 */
/* deadline.c - the time after which a message is not delivered, even where MQTT would deliver it */
#include "core/message/deadline.h"

#include "base/clock.h"
#include "mqtt/property.h"

#include <string.h>

static bool
is_deadline(const MqttProperty *property)
{
	return property->id == MQTT_PROP_USER && property->name.size == strlen(DEADLINE_PROPERTY) &&
	       memcmp(property->name.data, DEADLINE_PROPERTY, property->name.size) == 0;
}

int64_t
deadline_find_ms(VmqBytes properties)
{
	for (MqttProperty property; mqtt_property_next(&properties, &property);) {
		char    text[20] = {0};
		guint64 wall_ms;

		if (!is_deadline(&property) || property.value.size >= sizeof(text))
			continue;
		memcpy(text, property.value.data, property.value.size);
		if (g_ascii_string_to_unsigned(text, 10, 0, INT64_MAX / 2, &wall_ms, NULL)) {
			int64_t now_ms = clock_monotonic_ms();
			int64_t left_ms = (int64_t) wall_ms - clock_wall_ms();

			return MAX(now_ms + left_ms, 1);
		}
	}
	return INT64_MAX;
}

bool
deadline_has_passed(VmqBytes properties, int64_t expires_ms)
{
	return expires_ms != 0 && deadline_find_ms(properties) <= clock_monotonic_ms();
}
