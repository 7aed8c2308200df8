/* SPDX-License-Identifier: Apache-2.0 */
/*
 * outline.h - a few plain filters that match every topic which very many others match
 *
 * The first filters are kept as they are. Each further one is merged with the most similar one, by
 * "+" at the levels in which they differ. So the filters of a fleet become "devices/+/commands/#",
 * and do not match "devices/7/telemetry". An outline never becomes narrower.
 *
 * Pure.
 */
#pragma once

#include <vibemq/types.h>

#define OUTLINE_EXACT      16   /* filters before any are merged */
#define OUTLINE_MAX        48   /* filters, if they cannot be merged */
#define OUTLINE_MAX_FILTER 1024 /* bytes */

typedef struct {
	char    *filters[OUTLINE_MAX];
	unsigned n;
} Outline; /* with all fields 0 it is empty */

typedef enum {
	OUTLINE_SAME,    /* it has covered the filter already */
	OUTLINE_WIDENED, /* it covers the filter now */
	OUTLINE_REFUSED, /* the filter is too long, or like none of OUTLINE_MAX others */
} OutlineChange;

OutlineChange outline_add(Outline *outline, const char *filter);
void          outline_clear(Outline *outline);
