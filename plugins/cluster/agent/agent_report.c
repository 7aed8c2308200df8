/* SPDX-License-Identifier: Apache-2.0 */
/* agent_report.c - formats log lines and reports of lost data, and passes them to callbacks */
#include "agent/agent_priv.h"

void
agent_log(const Agent *agent, AgentLevel level, const char *format, ...)
{
	va_list args;

	if (agent->ops->log == NULL)
		return;
	va_start(args, format);

	g_autofree char *text = g_strdup_vprintf(format, args);

	va_end(args);
	agent->ops->log(agent->data, level, text);
}

void
agent_report_damage(const Agent *agent, const char *format, ...)
{
	va_list args;

	va_start(args, format);

	g_autofree char *text = g_strdup_vprintf(format, args);

	va_end(args);
	agent_log(agent, AGENT_LOG_ERROR, "%s; check the disks, and see `vibemqctl health`", text);
	if (agent->ops->on_damage != NULL)
		agent->ops->on_damage(agent->data, text);
}
