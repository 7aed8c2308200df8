/* SPDX-License-Identifier: Apache-2.0 */
/* pg_files.h - checks the files for TLS as libpq will, which is stricter than the broker */
#pragma once

#include <vibemq/conf.h>

/* Logs a warning for each such file of a valid section `postgresql` that libpq will refuse. */
void pg_files_warn(const VmqConf *conf);
