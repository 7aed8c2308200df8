/* SPDX-License-Identifier: Apache-2.0 */
/* start_check.h - lets a plugin refuse a configuration that does not fit the stored data; not installed */
#pragma once

#include <vibemq/types.h>

/* Returns the error, which the broker frees; or NULL. */
typedef char *(*VmqStartCheck)(void *data);

/*
 * In init(). The check runs once on control, when the registry and the retained messages are restored, and before the
 * journal is written. After an error the broker ends as for a wrong configuration. A stand-in makes no checks.
 */
VMQ_EXPORT void vmq_start_add_check(VmqStartCheck check, void *data);
