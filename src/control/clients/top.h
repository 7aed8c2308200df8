/* SPDX-License-Identifier: Apache-2.0 */
/* top.h - the command top */
#pragma once

void top_start(void); /* adds the command */
