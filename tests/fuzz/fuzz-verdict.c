/* SPDX-License-Identifier: Apache-2.0 */
/* fuzz-verdict.c - arbitrary bodies in the answer of an HTTP service, about a login and about a topic */
#include "service/verdict.h"

#define NOW_S 1000

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* What may be subscribed to may be read. */
static void
use_rights(const LoginRights *rights)
{
	const FilterNames names = {.client_id = "c", .username = "u"};

	for (uint8_t qos = 0; qos <= 2; qos++) {
		VmqAccess access = {.kind = VMQ_ACCESS_SUBSCRIBE, .topic = "a/u", .qos = qos};

		if (login_rights_decide(rights, &access, &names) != LOGIN_ALLOWS)
			continue;
		access.is_delivery = true;
		g_assert(login_rights_decide(rights, &access, &names) == LOGIN_ALLOWS);
		g_assert(login_rights_allow_some(rights, "a/#", &names));
	}
}

static void
read_body(VmqBytes body, const VerdictRule *rule, const VerdictTopic *about)
{
	Verdict verdict = verdict_read(body, rule, about, NOW_S);

	g_assert(verdict.kind != VERDICT_NONE);
	g_assert((verdict.kind == VERDICT_UNCLEAR) == (verdict.doubt != NULL));
	g_assert(verdict.expires_s == 0 || verdict.expires_s > NOW_S);
	g_assert(verdict.rights == NULL || (verdict.kind == VERDICT_YES && about == NULL));
	g_assert(!verdict.is_superuser || verdict.kind == VERDICT_YES);
	use_rights(verdict.rights);
	login_rights_free(verdict.rights);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	char               member[] = "data.allow", value[] = "true", attribute[] = "team";
	const VerdictTopic about = {.topic = "a/u", .qos = 1};
	const VerdictRule  rules[] = {{.style = VERDICT_BY_ANY_FORM},
	                              {.style = VERDICT_BY_RESULT_ALLOW},
	                              {.style = VERDICT_BY_RESULT_OK},
	                              {.style = VERDICT_BY_MEMBER_OK},
	                              {.style = VERDICT_BY_TEXT_OK},
	                              {.style = VERDICT_BY_STATUS},
	                              {.value = value},
	                              {.mount_attribute = attribute},
	                              {.member = member, .value = value}};

	for (size_t i = 0; i < G_N_ELEMENTS(rules); i++) {
		read_body((VmqBytes){data, size}, &rules[i], NULL);
		read_body((VmqBytes){data, size}, &rules[i], &about);
	}
	return 0;
}
