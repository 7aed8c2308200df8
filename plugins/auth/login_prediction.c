/* SPDX-License-Identifier: Apache-2.0 */
/* login_prediction.c - whether a client could log in, as far as that is known without its password */
#include "login_prediction.h"

#include "password/accounts.h"
#include "service/service.h"
#include "unlimited.h"

#include <internal/login_prediction.h>

#include <stdatomic.h>

static _Atomic(Settings *) *present;

static LoginPrediction
leave_to_service(const Policy *policy)
{
	g_autofree char *why =
		g_strdup_printf("%s was not asked about its login",
	                        service_get_backend(policy->service)->type->texts.name);

	return (LoginPrediction){LOGIN_UNKNOWN, g_intern_string(why)};
}

/* It follows decide() in auth.c. */
static LoginPrediction
predict(const VmqClient *absent)
{
	const Policy *policy = settings_get_policy(atomic_load(present), absent);
	const char   *user = vmq_client_get_username(absent);

	if (policy == NULL)
		return (LoginPrediction){LOGIN_REFUSED, "its listener was removed"};

	bool is_listed = user != NULL && policy_has_user(policy, policy->sources->len, user);
	bool asks_service =
		policy->service != NULL && policy->service->find_hash == NULL && !is_listed;

	bool lacks_role = unlimited_is_refused(policy, user, CHECKED_BY_NOBODY, NULL);

	if (vmq_client_is_certified(absent)) {
		if (asks_service && http_checks_certified(policy->service))
			return leave_to_service(policy);
		if (lacks_role)
			return (LoginPrediction){LOGIN_REFUSED, UNLIMITED_REFUSAL};
		if (!is_listed && policy->accounts_at != 0 && accounts_find_former(user) != NULL)
			return (LoginPrediction){
				LOGIN_UNKNOWN,
				"its user was removed, so a certificate gives it fewer rights"};
		return (LoginPrediction){LOGIN_ADMITTED, NULL};
	}
	if (!policy_may_know(policy, user, 0))
		return (LoginPrediction){LOGIN_REFUSED,
		                         user != NULL ? "no such user"
		                                      : "no user name, and allow_anonymous is off"};
	if (policy_may_have_token_rights(policy, user))
		return (LoginPrediction){
			LOGIN_UNKNOWN,
			"the rights in its token are known only while it is connected"};
	if (asks_service && (user != NULL || policy->asks_anonymous))
		return leave_to_service(policy);
	if (lacks_role && (user == NULL || is_listed || !policy->has_plain_tokens))
		return (LoginPrediction){LOGIN_REFUSED, UNLIMITED_REFUSAL};
	if (user != NULL && !is_listed && !policy->allows_unknown)
		return (LoginPrediction){
			LOGIN_NEEDS_PROOF,
			"its user is not listed, so it needs a token for that name"};
	return (LoginPrediction){LOGIN_ADMITTED, NULL};
}

void
login_prediction_start(_Atomic(Settings *) *settings)
{
	present = settings;
	vmq_login_predictor_set(predict);
}

void
login_prediction_stop(void)
{
	vmq_login_predictor_set(NULL);
}
