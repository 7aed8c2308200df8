/* SPDX-License-Identifier: Apache-2.0 */
/* report.c - prints the result of a run, for people or as JSON */
#include "tools/bench/report.h"

#include "mqtt/packet.h"

#include <inttypes.h>
#include <stdio.h>

/* 0 where nothing was counted. */
static double
per(double amount, double of)
{
	return of > 0 ? amount / of : 0;
}

static double
quantile_us(const Histogram *latency, double part)
{
	return (double) histogram_quantile(latency, part) / 1e3;
}

/* By how many bytes the broker's resident memory grew for each item of a stage. */
static double
bytes_each(const Stage *stage)
{
	return per(MAX(stage->measured.grown_kib, 0) * 1024, (double) stage->count);
}

/* ---- text ---- */

static void
print_stage(const Plan *plan, const Stage *stage)
{
	double count = (double) stage->count, seconds = stage->measured.seconds;

	printf("%-13s %" PRIu64 " in %.3f s: %.0f/s", stage->name, stage->count, seconds,
	       per(count, seconds));
	if (plan->n_pids > 0)
		printf(", %.3f us of the broker's CPU each",
		       per(stage->measured.broker.cpu_s * 1e6, count));
	if (plan->n_pids > 0 && stage->fills_broker)
		printf(", %.0f bytes each", bytes_each(stage));
	printf("\n");
}

static void
print_usage(const Plan *plan, const Measurement *measured)
{
	double delivered = (double) measured->counters.received;

	if (plan->n_pids > 0) {
		const Usage *broker = &measured->broker;

		printf("broker        %.3f us of CPU per delivered message, %.2f cores, peak %.1f "
		       "MiB\n",
		       per(broker->cpu_s * 1e6, delivered), per(broker->cpu_s, measured->seconds),
		       (double) broker->peak_kib / 1024);
		printf("switches      %" PRIu64 " voluntary, %" PRIu64 " involuntary\n",
		       broker->voluntary_switches, broker->involuntary_switches);
	}
	printf("generator     %.3f us of CPU per delivered message, %.2f cores\n",
	       per(measured->generator_cpu_s * 1e6, delivered),
	       per(measured->generator_cpu_s, measured->seconds));
}

void
report_text(const Plan *plan, const Result *result)
{
	const Measurement *measured = &result->measured;
	const Histogram   *latency = &result->latency;
	const Counters    *total = &result->total;

	printf("%s: ", plan_scenario_name(plan->scenario));
	if (plan->scenario == SCENARIO_CONNECT)
		printf("%u connections\n", plan->n_connections);
	else
		printf("%u publishers, %u subscribers, %u topics, QoS %u, %zu bytes, window %u\n",
		       plan->n_publishers, plan->n_subscribers, plan->n_topics, plan->qos,
		       plan->payload_size, plan->window);
	for (unsigned i = 0; i < result->n_stages; i++)
		print_stage(plan, &result->stages[i]);
	if (result->has_measured) {
		printf("published     %.0f messages/s\n",
		       per((double) measured->counters.published, measured->seconds));
		printf("delivered     %.0f messages/s in %.2f s\n",
		       per((double) measured->counters.received, measured->seconds),
		       measured->seconds);
	}
	if (latency->count > 0)
		printf("latency       mean %.1f us, p50 %.1f, p99 %.1f, p99.9 %.1f, max %.1f\n",
		       histogram_mean(latency) / 1e3, quantile_us(latency, 0.5),
		       quantile_us(latency, 0.99), quantile_us(latency, 0.999),
		       (double) latency->max / 1e3);
	if (result->has_measured)
		print_usage(plan, measured);
	if (plan->scenario != SCENARIO_CONNECT)
		printf("verified      %" PRIu64 " of %" PRIu64 " expected: %" PRIu64
		       " lost, %" PRIu64 " duplicates, %" PRIu64 " late, %" PRIu64
		       " damaged, %" PRIu64 " refused\n",
		       total->received, total->expected, result->lost, total->duplicates,
		       total->late, total->damaged, total->refused);
}

/* ---- JSON ---- */

static void
json_text(const char *key, const char *text)
{
	printf("\"%s\": \"", key);
	for (; *text != '\0'; text++) {
		if (*text == '"' || *text == '\\')
			printf("\\%c", *text);
		else if ((unsigned char) *text >= ' ')
			putchar(*text);
	}
	printf("\", ");
}

static void
json_count(const char *key, uint64_t value)
{
	printf("\"%s\": %" PRIu64 ", ", key, value);
}

static void
json_real(const char *key, double value)
{
	printf("\"%s\": %.6g, ", key, value);
}

static void
json_plan(const Plan *plan)
{
	json_text("scenario", plan_scenario_name(plan->scenario));
	json_text("mqtt", plan->protocol == MQTT_V5 ? "5" : "3.1.1");
	json_count("qos", plan->qos);
	json_count("size", plan->payload_size);
	json_count("publishers", plan->n_publishers);
	json_count("subscribers", plan->n_subscribers);
	json_count("topics", plan->n_topics);
	json_count("filters", plan->n_filters);
	json_count("idle_connections", plan->n_idle);
	json_count("window", plan->window);
	json_real("rate", plan->rate);
	json_count("threads", plan->n_threads);
}

static void
json_measurement(const Plan *plan, const Measurement *measured)
{
	const Counters *counters = &measured->counters;
	const Usage    *broker = &measured->broker;
	double          seconds = measured->seconds, delivered = (double) counters->received;

	json_real("seconds", seconds);
	json_real("published_per_s", per((double) counters->published, seconds));
	json_real("delivered_per_s", per(delivered, seconds));
	json_real("bytes_in_per_s", per((double) counters->bytes_in, seconds));
	json_real("bytes_out_per_s", per((double) counters->bytes_out, seconds));
	json_real("generator_us_per_delivery", per(measured->generator_cpu_s * 1e6, delivered));
	json_real("generator_cores", per(measured->generator_cpu_s, seconds));
	if (plan->n_pids == 0)
		return;
	printf("\"broker\": {");
	json_real("us_per_delivery", per(broker->cpu_s * 1e6, delivered));
	json_real("cpu_s", broker->cpu_s);
	json_count("peak_kib", broker->peak_kib);
	json_count("resident_kib", broker->resident_kib);
	json_count("voluntary_switches", broker->voluntary_switches);
	printf("\"involuntary_switches\": %" PRIu64 "}, ", broker->involuntary_switches);
}

static void
json_latency(const Histogram *latency)
{
	printf("\"latency_us\": {");
	json_real("mean", histogram_mean(latency) / 1e3);
	json_real("p50", quantile_us(latency, 0.5));
	json_real("p99", quantile_us(latency, 0.99));
	json_real("p99_9", quantile_us(latency, 0.999));
	printf("\"max\": %.6g}, ", (double) latency->max / 1e3);
}

static void
json_stage(const Plan *plan, const Stage *stage)
{
	double count = (double) stage->count;

	printf("\"%s\": {", stage->name);
	json_real("seconds", stage->measured.seconds);
	json_real("per_s", per(count, stage->measured.seconds));
	if (plan->n_pids > 0)
		json_real("broker_us_each", per(stage->measured.broker.cpu_s * 1e6, count));
	if (plan->n_pids > 0 && stage->fills_broker)
		json_real("bytes_each", bytes_each(stage));
	printf("\"count\": %" PRIu64 "}, ", stage->count);
}

void
report_json(const Plan *plan, const Result *result, const char *failure)
{
	const Counters *total = &result->total;

	printf("{");
	json_plan(plan);
	if (result->has_measured)
		json_measurement(plan, &result->measured);
	if (result->latency.count > 0)
		json_latency(&result->latency);
	for (unsigned i = 0; i < result->n_stages; i++)
		json_stage(plan, &result->stages[i]);
	if (failure != NULL)
		json_text("failure", failure);
	json_count("published", total->published);
	json_count("expected", total->expected);
	json_count("received", total->received);
	json_count("duplicates", total->duplicates);
	json_count("late", total->late);
	json_count("damaged", total->damaged);
	json_count("refused", total->refused);
	json_count("given_up", total->given_up);
	printf("\"lost\": %" PRIu64 "}\n", result->lost);
}
