/* SPDX-License-Identifier: Apache-2.0 */
/* reload_health.h - makes the verdict "degraded" from a failed reload until one succeeds */
#pragma once

/* Adds the check, on the control thread. health_stop() removes it. */
void reload_health_start(void);
