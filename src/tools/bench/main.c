/* SPDX-License-Identifier: Apache-2.0 */
/* main.c - vibemq-bench measures an MQTT broker, and verifies what it delivers */
#include "tools/bench/report.h"
#include "tools/bench/scenario.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>

enum {
	EXIT_LOST = 1,
	EXIT_USAGE = 2,
	EXIT_BROKEN = 3, /* the run failed, and the result is incomplete */
	EXIT_WRONG = 4,  /* everything arrived, but duplicated, late or damaged */
};

static int
find_status(const Run *run, const Result *result)
{
	const Counters *total = &result->total;

	if (run->failure != NULL)
		return EXIT_BROKEN;
	if (result->lost > 0 || total->refused > 0)
		return EXIT_LOST;
	/* Order is promised within a topic, not between topics [MQTT-4.6.0-5]. */
	if (total->duplicates + total->damaged + (run->is_sparse ? 0 : total->late) > 0)
		return EXIT_WRONG;
	return EXIT_SUCCESS;
}

static int
measure(const Plan *plan)
{
	Run     run;
	Result *result = g_new0(Result, 1);

	run_init(&run, plan);
	scenario_run(&run, result);
	result->total = run_counters(&run);
	run_disconnect_all(&run);
	run_end_progress(&run);
	if (run.failure != NULL)
		fprintf(stderr, "vibemq-bench: %s\n", run.failure);
	if (plan->as_json)
		report_json(plan, result, run.failure);
	else
		report_text(plan, result);

	int status = find_status(&run, result);

	run_clear(&run);
	g_free(result);
	return status;
}

int
main(int argc, char **argv)
{
	Plan          plan;
	struct rlimit limit;
	int           status = EXIT_SUCCESS;
	g_autoptr(GError) error = NULL;

	if (!plan_parse(&plan, &argc, &argv, &error)) {
		fprintf(stderr, "vibemq-bench: %s; --help shows the usage\n", error->message);
		status = EXIT_USAGE;
	} else if (plan.show_version) {
		printf("vibemq-bench %s\n", PACKAGE_VERSION);
	} else {
		/* Each client needs a file descriptor. */
		if (getrlimit(RLIMIT_NOFILE, &limit) == 0) {
			limit.rlim_cur = limit.rlim_max;
			setrlimit(RLIMIT_NOFILE, &limit);
		}
		status = measure(&plan);
	}
	plan_clear(&plan);
	return status;
}
