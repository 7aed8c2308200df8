/* SPDX-License-Identifier: Apache-2.0 */
/* later_hook.c - was compiled with two hooks of a later version; it sets one unless UNUSED_HOOKS */
#include "tiny.h"

static const struct {
	VmqHooks known;
	void (*later[2])(void *state);
} hooks = {
	.known.size = sizeof(hooks),
#ifndef UNUSED_HOOKS
	.later[1] = tiny_exit,
#endif
};

VMQ_PLUGIN_DEFINE(later_hook, "A tiny plugin", tiny_options, &hooks.known, tiny_init, tiny_exit);
