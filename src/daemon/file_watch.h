/* SPDX-License-Identifier: Apache-2.0 */
/*
 * file_watch.h - reloads the configuration when one of the watch_files has changed
 *
 * It polls: notifications would miss files that are replaced by turning a symbolic link above them, as
 * the kubelet and certbot do. A change counts when the next look finds the same, so that a certificate
 * is not read without its new key.
 *
 * Threads: control.
 */
#pragma once

#include "daemon/settings.h"

/* Before the configuration is read: what changes from now on may not have been seen. */
void file_watch_note_reading(void);

/* For the start and each reload. reload() reports its own errors. */
void file_watch_apply(const Settings *settings, void (*reload)(void));

void file_watch_stop(void); /* before offload_stop() */
