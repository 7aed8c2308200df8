/* SPDX-License-Identifier: Apache-2.0 */
/*
 * login_prediction.h - what the plugin auth would say to a client that is not connected
 *
 * Only operators' questions use it. Nothing is logged or counted, and no service is asked.
 */
#pragma once

#include <vibemq/client.h>

typedef enum {
	LOGIN_ADMITTED,    /* if the password is right */
	LOGIN_NEEDS_PROOF, /* the name is in no list, but a token or a certificate can give it */
	LOGIN_UNKNOWN,     /* the login or the rights depend on something that cannot be checked */
	LOGIN_REFUSED,
} LoginOutcome;

typedef struct {
	LoginOutcome outcome;
	const char  *why; /* a static string; NULL with LOGIN_ADMITTED */
} LoginPrediction;

/* Runs on any worker. The client has only its names, its listener and vmq_client_is_certified(). */
typedef LoginPrediction (*VmqLoginPredictor)(const VmqClient *absent);

/* In init(), and with NULL in exit(). */
VMQ_EXPORT void vmq_login_predictor_set(VmqLoginPredictor predictor);
