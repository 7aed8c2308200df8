/* SPDX-License-Identifier: Apache-2.0 */
/* failure.c - decides whether a node is alive */
#include "gossip/failure.h"

/* The assumed interval counts as much as this many that were measured. */
#define PRIOR_WEIGHT 5

void
detector_clear(FailureDetector *detector)
{
	g_free(detector->intervals);
	*detector = (FailureDetector){0};
}

void
detector_reset(FailureDetector *detector)
{
	int64_t last_ms = detector->last_ms;

	detector_clear(detector);
	detector->last_ms = last_ms;
}

static void
add_interval(FailureDetector *detector, unsigned window, double interval_s)
{
	if (detector->intervals == NULL)
		detector->intervals = g_new(double, window);
	if (detector->n == window)
		detector->sum -= detector->intervals[detector->next];
	else
		detector->n++;
	detector->intervals[detector->next] = interval_s;
	detector->sum += interval_s;
	detector->next = (detector->next + 1) % window;
}

void
detector_heartbeat(FailureDetector *detector, const FailureConfig *config, int64_t now_ms)
{
	int64_t interval_ms = now_ms - detector->last_ms;

	if (detector->last_ms != 0 && interval_ms <= config->max_interval_ms)
		add_interval(detector, config->window, (double) interval_ms / 1000);
	detector->last_ms = now_ms;
}

bool
detector_phi(const FailureDetector *detector, const FailureConfig *config, int64_t now_ms, double *phi)
{
	if (detector->n == 0)
		return false;

	double prior_s = (double) config->prior_ms / 1000;
	double mean_s = (detector->sum + PRIOR_WEIGHT * prior_s) / (detector->n + PRIOR_WEIGHT);

	*phi = (double) (now_ms - detector->last_ms) / 1000 / mean_s;
	return true;
}

bool
detector_is_alive(const FailureDetector *detector, const FailureConfig *config, int64_t now_ms)
{
	double phi;

	return detector_phi(detector, config, now_ms, &phi) && phi <= config->threshold;
}
