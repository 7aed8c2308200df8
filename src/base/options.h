/* SPDX-License-Identifier: Apache-2.0 */
/*
 * options.h - lists in which one line declares an option and the field that has its value
 *
 * A list is a macro, such as LIMITS in core/common/limits.h. Its parameters are the kinds of lines:
 *
 *	NUMBER(type of the field, key, INT or SIZE, default, minimum, maximum, help)
 *	TIME(type of the field, key, unit of the field: ms or s, default, minimum, maximum, help)
 *	SWITCH(key, default, help)
 *
 * The minimum and maximum of a TIME are in ms. A field has the name of its key; that of a TIME ends
 * in the unit, as in connect_timeout_ms. Here a list becomes the fields of a struct. In settings.c
 * it becomes a table of VmqOption, and the code that reads the values.
 */
#pragma once

#include <stdbool.h>

#define FIELD_NUMBER(type_, key_, ...)      type_ key_;
#define FIELD_TIME(type_, key_, unit_, ...) type_ key_##_##unit_;
#define FIELD_SWITCH(key_, ...)             bool key_;
