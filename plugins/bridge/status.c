/* SPDX-License-Identifier: Apache-2.0 */
/* status.c - the command "bridges", and their part of the verdict */
#include "status.h"

#include "handshake.h"
#include "inquiry.h"
#include "remote.h"

#include <internal/losses.h>

/* No queue here shows what waits at the other broker, nor messages with QoS 0. */
void
status_check_health(void *state, VmqHealth *health)
{
	const GPtrArray *remotes = ((const StatusSource *) state)->remotes;
	uint32_t         most_ms = vmq_health_get_max_wait_ms();

	for (guint i = 0; i < remotes->len && most_ms != 0; i++)
		if (remote_get_outage_ms(remotes->pdata[i]) > most_ms)
			vmq_health_report(health, VMQ_DEGRADED, "messages_late",
			                  "`vibemqctl bridges` shows its last error",
			                  "the bridge %s has had no connection for longer than "
			                  "limits.health_max_wait",
			                  remote_name(remotes->pdata[i]));
}

static VmqAnswerState
run_bridges(void *state, const VmqRequest *request, VmqAnswer *answer,
            G_GNUC_UNUSED uint64_t *position)
{
	const StatusSource *source = state;
	const Inquiry      *inquiry = inquiry_get_for_command(request, LOCAL_ID_PREFIX);

	if (!inquiry_is_answered(inquiry))
		return VMQ_ANSWER_LATER;
	for (guint i = 0; i < source->remotes->len; i++) {
		const Remote       *remote = source->remotes->pdata[i];
		const QueueFigures *figures = inquiry_find(inquiry, remote_name(remote));
		Queueing            queueing = remote_get_queueing(remote);

		remote_describe(remote, figures != NULL ? figures->backlog : -1, answer);
		if (figures != NULL)
			vmq_answer_number(answer, "oldest_s", figures->oldest_s);
		startup_describe(queueing, source->has_joined, answer);
	}
	return VMQ_ANSWER_DONE;
}

const VmqCommand status_commands[] = {
	{.name = "bridges",
         .help = "lists the bridges to other brokers, their backlogs and their last errors",
         .run = run_bridges},
	{.name = NULL},
};
