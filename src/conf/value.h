/* SPDX-License-Identifier: Apache-2.0 */
/* value.h - parses and writes the values of options */
#pragma once

#include <vibemq/conf.h>

/*
 * Parses a VMQ_OPTION_BOOL, _INT, _DURATION (to ms) or _SIZE (to bytes). If it is not valid,
 * returns false and sets *advice to a static string that says what to write instead.
 */
bool value_parse(VmqOptionType type, const char *text, int64_t *value, const char **advice);

/* For a size with two meanings, such as 10KB or 1.500MB: advice with both, to be freed; else NULL. */
char *value_offer_sizes(const char *text);

/* Whether this is "host:port", "192.0.2.1:1883" or "[2001:db8::1]:1883". */
bool value_is_address(const char *text);

/* The shortest text for a value: 90000 of a VMQ_OPTION_DURATION is "90s". The caller frees it. */
char *value_format(VmqOptionType type, int64_t value);
