/* SPDX-License-Identifier: Apache-2.0 */
/* bad_values.c - counts and logs the values and times that a target has not got as they were sent */
#include "bad_values.h"

#include <vibemq/log.h>
#include <vibemq/metrics.h>

#define LOG_INTERVAL_MS 600000 /* a broken sensor stays so for weeks */

static VmqCounter values, times;

void
bad_values_register_counters(void)
{
	values = vmq_counter_register("vibemq_export_unfit_values_total",
	                              "Values that did not fit their column, tag or field.");
	times = vmq_counter_register(
		"vibemq_export_unfit_times_total",
		"Messages whose time_member had no time that the target could use");
}

void
bad_values_report(const Item *item, const char *export_name)
{
	if (item->bad_values.n + item->n_unreadable == 0 && !item->lacks_time &&
	    !item->is_time_refused)
		return;

	g_autofree char *topic = g_strndup((const char *) item->topic.data, item->topic.size);

	vmq_counter_add(values, item->bad_values.n + item->n_unreadable);
	vmq_counter_add(times, item->lacks_time || item->is_time_refused);
	if (item->n_unreadable > 0)
		vmq_warn_limited(
			LOG_INTERVAL_MS, "export",
			"%s: the query cannot read all of a payload (NaN, infinity or invalid "
			"JSON); check what the device sends: id=%s topic=%s",
			export_name, item->id, topic);
	if (item->bad_values.n > 0)
		vmq_warn_limited(
			LOG_INTERVAL_MS, "export",
			"%s: a value does not fit the target (%s), which has the rest of the "
			"message; check what the device sends: id=%s topic=%s",
			export_name, item->bad_values.what, item->id, topic);
	if (item->lacks_time)
		vmq_warn_limited(
			LOG_INTERVAL_MS, "export",
			"%s: a payload has no usable time, so the time of arrival is used; "
			"check time_member and the clock of the device: id=%s topic=%s",
			export_name, item->id, topic);
	if (item->is_time_refused)
		vmq_warn_limited(
			LOG_INTERVAL_MS, "export",
			"%s: Kafka refuses the time in a payload, so the record has the time of "
			"arrival; check the clock and time zone of the device, or raise "
			"message.timestamp.*.max.ms in Kafka: id=%s topic=%s",
			export_name, item->id, topic);
}
