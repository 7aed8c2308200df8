/* SPDX-License-Identifier: Apache-2.0 */
/*
 * claims.h - what the claims of a token say about a client
 *
 * Checks those for which the configuration has rules. Before that, jwt.c has checked the signature and the times
 * (exp, nbf).
 */
#pragma once

#include "common/json.h"
#include "rights/rights.h"

/* The options of a source of tokens. */
typedef struct {
	const char *user_claim;
	const char *acl_claim;         /* NULL: a claim "acl" only takes rights away */
	const char *issuer, *audience; /* NULL: any */
	const char *clientid_claim;    /* NULL: a token is for any client identifier */
	bool        allows_emqx_acl;
} ClaimRules;

typedef struct {
	char   *username;
	Rights *rights; /* NULL: the token says nothing about rights */
} Claims;

/* NULL with *why, a static string, if the token is for somebody else or a claim is not valid. */
Claims *claims_read(JsonObject *object, const ClaimRules *rules, const char **why);
void    claims_free(void *claims); /* a GDestroyNotify; accepts NULL */

G_DEFINE_AUTOPTR_CLEANUP_FUNC(Claims, claims_free)

/* Why the token is not for a client with this identifier; NULL: it is. */
const char *claims_check_client_id(JsonObject *object, const ClaimRules *rules,
                                   const char *client_id);

/* Why the token is not of this issuer and for this audience, each of which may be NULL; NULL: it is. */
const char *claims_find_mismatch(JsonObject *object, const char *issuer, const char *audience);
