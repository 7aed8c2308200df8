/* SPDX-License-Identifier: Apache-2.0 */
/* login_prediction.h - implements <internal/login_prediction.h> */
#pragma once

#include "settings.h"

/* In init() and exit(). `settings` must stay valid in between. */
void login_prediction_start(_Atomic(Settings *) *settings);
void login_prediction_stop(void);
