/* SPDX-License-Identifier: Apache-2.0 */
/* acl_digest.h - describes an ACL for the comparison between nodes. Threads: any. */
#pragma once

#include "rights/acl.h"

/* Returns a short text that does not depend on comments or the order of rules. The caller frees it. */
char *acl_digest(const Acl *acl);
