/* SPDX-License-Identifier: Apache-2.0 */
/* survey.h - the path under which clients.c includes <internal/survey.h> */
#pragma once

#include <internal/survey.h>
