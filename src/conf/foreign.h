/* SPDX-License-Identifier: Apache-2.0 */
/* foreign.h - recognizes the configuration of another broker, and says what to do with it */
#pragma once

#include <vibemq/text.h>

/* A message to be freed, or NULL if the text may be YAML. It was loaded with VMQ_TEXT_COMMENTS. */
char *foreign_explain(VmqText *text, const char *path);
