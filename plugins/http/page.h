/* SPDX-License-Identifier: Apache-2.0 */
/* page.h - the files of the console; embed.sh makes page.c from the folder console */
#pragma once

#include <vibemq/types.h>

typedef struct {
	const char *name; /* "main.js" */
	VmqBytes    content;
} PageFile;

/* The first one is index.html, and the last one has no name. */
extern const PageFile page_files[];
