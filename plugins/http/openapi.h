/* SPDX-License-Identifier: Apache-2.0 */
/* openapi.h - describes /api/v1 in OpenAPI 3.0, with the commands that this node has */
#pragma once

#include <vibemq/control.h>

char *openapi_print(VmqHost *host);
