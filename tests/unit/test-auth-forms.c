/* SPDX-License-Identifier: Apache-2.0 */
#include "service/forms.h"
#include "service/http_options.h"
#include "unit.h"

#include <glib/gstdio.h>

static Form *
load(const char *options)
{
	g_autofree char *dir = g_dir_make_tmp("vibemq-XXXXXX", NULL);
	g_autofree char *path = g_build_filename(dir, "http.yaml", NULL);
	g_autofree char *text = g_strdup_printf("{url: x, %s}", options);

	ck_assert(g_file_set_contents(path, text, -1, NULL));

	g_autoptr(VmqConf) conf = vmq_conf_load(path, http_options, NULL);
	Form *form = form_new(conf, NULL);

	g_unlink(path);
	g_rmdir(dir);
	ck_assert_ptr_nonnull(form);
	return form;
}

static void
expect_members(const char *options, const Question *question, const char *expected)
{
	g_autoptr(Form) form = load(options);
	g_autofree char *members = form_write(form, question, true).members;

	ck_assert_str_eq(g_strdelimit(members, "\"", '\''), expected);
}

START_TEST(requests_keep_names_and_topics_as_text)
{
	char     id[] = "c\x1f\n", address[] = "[::ffff:192.0.2.1]:99";
	Question question = {ASK_PUBLISH, id, NULL, address, .about = {"a\"&+ b", 2, true}};

	expect_members("form: vibemq", &question,
	               "{'client_id':'c\\u001f\\n','username':null,'address':'192.0.2.1',"
	               "'topic':'a\\'&+ b','action':'publish','qos':2,'retain':true}");
	expect_members("form: go-auth-text", &question,
	               "{'clientid':'c\\u001f\\n','username':'','topic':'a\\'&+ b','acc':2}");
	expect_members("encoding: form, members: [{name: address, rename: ''}]", &question,
	               "client_id=c%1F%0A&username=&topic=a%22%26%2B%20b&action=publish&qos=2&"
	               "retain=true");
	expect_members("form: go-auth-json, members: [{name: topic, rename: t}, "
	               "{name: clientid, value: '=1'}, {name: 'x y', value: ''}]",
	               &question,
	               "{'clientid':'=1','username':'','acc':2,'t':'a\\'&+ b','x y':''}");
}
END_TEST

/* ' stands for " in `body`. The topic is "a", with QoS 1; without one the question is a login. */
static Verdict
read_answer(const char *form_name, const char *topic, unsigned status, const char *body)
{
	g_autofree char *options = g_strconcat("form: ", form_name, NULL);
	g_autofree char *text = g_strdelimit(g_strdup(body), "'", '"');
	g_autoptr(Form) form = load(options);
	Question question = {.kind = topic != NULL ? ASK_PUBLISH : ASK_LOGIN,
	                     .about = {topic, 1, false}};

	return form_read(form, &question, status, vmq_bytes(text));
}

#define YES     VERDICT_YES
#define NO      VERDICT_NO
#define UNCLEAR VERDICT_UNCLEAR
#define OK      "{'result':'ok',"

static const struct {
	const char *form;
	unsigned    status;
	VerdictKind kind;
	const char *body;
} answers[] = {
	{"vibemq", 200, YES, ""},
	{"vibemq", 204, UNCLEAR, ""},
	{"vibemq", 404, UNCLEAR, ""},
	{"vibemq", 200, UNCLEAR, "{'result':'allow','topic':'b'}"},
	{"vibemq", 200, UNCLEAR, "{'result':'allow','acl':{'pub':['b']}}"},
	{"vibemq", 400, UNCLEAR, "{'result':'deny'}"},
	{"emqx", 400, NO, "{'result':'deny'}"},
	{"emqx", 404, NO, "{'result':'ignore'}"},
	{"emqx", 404, UNCLEAR, "{'error':'Not Found'}"},
	{"emqx", 400, UNCLEAR, "{'result':'allow'}"},
	{"emqx, verdict_value: fine", 404, UNCLEAR, "404 page not found"},
	{"vernemq", 400, NO, "{'result':{'error':'no'}}"},
	{"vernemq", 404, UNCLEAR, ""},
	{"emqx", 204, YES, ""},
	{"emqx", 200, YES, "result=allow"},
	{"emqx", 200, NO, "{'result':'ignore'}"},
	{"emqx", 200, UNCLEAR, ""},
	{"emqx", 200, UNCLEAR, "{}"},
	{"emqx", 200, UNCLEAR, "{'result':'ok'}"},
	{"emqx4", 200, NO, "ignore"},
	{"emqx4", 204, UNCLEAR, ""},
	{"emqx4", 200, UNCLEAR, "{'mountpoint':'x/'}"},
	{"go-auth-status", 204, YES, ""},
	{"go-auth-status", 200, YES, "welcome"},
	{"go-auth-status", 200, NO, "{'ok':false}"},
	{"go-auth-status", 404, NO, ""},
	{"go-auth-status", 302, UNCLEAR, ""},
	{"go-auth-status", 429, UNCLEAR, ""},
	{"go-auth-status", 500, UNCLEAR, ""},
	{"go-auth-status", 0, UNCLEAR, ""},
	{"go-auth-text", 200, YES, "ok"},
	{"go-auth-text", 200, NO, "ok\n"},
	{"go-auth-text", 204, NO, ""},
	{"go-auth-json", 200, YES, "{'OK':true,'error':'none','id':7}"},
	{"go-auth-json", 200, NO, "{'ok':true,'Ok':false}"},
	{"go-auth-json", 200, UNCLEAR, "{}"},
	{"go-auth-json", 200, UNCLEAR, "{'ok':'true'}"},
	{"vernemq", 200, YES, OK "'id':7,'modifiers':{},'topics':[]}"},
	{"vernemq", 200, YES, OK "'modifiers':{'topic':'a','qos':1,'retain':false,'throttle':5}}"},
	{"vernemq", 200, YES, OK "'topics':[{'topic':'a','qos':1}]}"},
	{"vernemq", 200, NO, OK "'topics':[{'topic':'a','qos':128}]}"},
	{"vernemq", 200, NO, OK "'modifiers':{'topics':[{'topic':'b','qos':135}]}}"},
	{"vernemq", 200, NO, "{'result':'next'}"},
	{"vernemq", 200, UNCLEAR, "{'result':'allow'}"},
	{"vernemq", 200, UNCLEAR, OK "'topics':[{'topic':'a','qos':0}]}"},
	{"vernemq", 200, UNCLEAR, OK "'topics':[{'topic':'a','qos':1},{'topic':'b','qos':1}]}"},
	{"vernemq", 200, UNCLEAR, OK "'topics':[{}]}"},
	{"vernemq", 200, UNCLEAR, OK "'modifiers':{'topics':[]}}"},
	{"vernemq", 200, UNCLEAR, OK "'modifiers':{'payload':''}}"},
	{"vernemq", 200, UNCLEAR, OK "'modifiers':{'retain':true}}"},
	{"vernemq", 200, UNCLEAR, OK "'modifiers':{'mountpoint':'x'}}"},
};

START_TEST(each_form_has_its_own_yes_and_no)
{
	for (unsigned i = 0; i < G_N_ELEMENTS(answers); i++)
		ck_assert_msg(read_answer(answers[i].form, "a", answers[i].status, answers[i].body)
		                              .kind == answers[i].kind,
		              "%s: %u %s", answers[i].form, answers[i].status, answers[i].body);
}
END_TEST

START_TEST(only_our_form_and_that_of_emqx_read_is_superuser)
{
	ck_assert(read_answer("emqx", NULL, 200, "result=allow&is_superuser=true").is_superuser);
	ck_assert(read_answer("vibemq", NULL, 200, OK "'is_superuser':1}").is_superuser);
	ck_assert(!read_answer("vibemq", NULL, 200, OK "'is_superuser':'false'}").is_superuser);
	ck_assert(!read_answer("go-auth-status", NULL, 200, "{'is_superuser':true}").is_superuser);
}
END_TEST

static Verdict
read_rules(const char *members)
{
	g_autofree char *body = g_strconcat("{'result':'allow',", members, "}", NULL);

	return read_answer("vibemq", NULL, 200, body);
}

#define PUB(text, ...)                                                 \
	{                                                              \
		.kind = VMQ_ACCESS_PUBLISH, .topic = text, __VA_ARGS__ \
	}
#define SUB(text, ...)                                                   \
	{                                                                \
		.kind = VMQ_ACCESS_SUBSCRIBE, .topic = text, __VA_ARGS__ \
	}
#define ALLOW(action)   "{'permission':'allow','action':'" action "',"
#define DENY(action)    "{'permission':'deny','action':'" action "',"
#define UNNAMED         LOGIN_DOES_NOT_NAME
#define DENY_THEN_ALLOW "'acl':[" DENY("all") "'topic':'a/b'}," ALLOW("all") "'topic':'#'}]"

static const struct {
	const char   *members;
	VmqAccess     access;
	LoginDecision decision;
} decisions[] = {
	{"'acl':[],'publish_acl':null", PUB("a", ), LOGIN_HAS_NO_RULES},
	{"'publish_acl':[]", SUB("a", ), UNNAMED},
	{DENY_THEN_ALLOW, PUB("a/b", ), LOGIN_DENIES},
	{DENY_THEN_ALLOW, SUB("a/+", ), LOGIN_DENIES},
	{DENY_THEN_ALLOW, SUB("a/c/#", ), LOGIN_ALLOWS},
	{DENY_THEN_ALLOW, SUB("$SYS/x", ), UNNAMED},
	{"'acl':[" ALLOW("sub") "'topic':'a/#'}," DENY("all") "'topic':'#'}]", SUB("a/+", ),
         LOGIN_ALLOWS},
	{"'acl':[" DENY("sub") "'topic':'eq #'}]", SUB("#", ), LOGIN_DENIES},
	{"'acl':[" DENY("sub") "'topic':'eq #'}]", SUB("a", .is_delivery = true), UNNAMED},
	{"'acl':{'sub':['eq a/#']}", SUB("a/b", ), UNNAMED},
	{"'acl':{'sub':['eq a/#']}", SUB("a/b", .is_delivery = true), LOGIN_ALLOWS},
	{"'acl':{'all':['eq ${username}']}", PUB("${username}", ), LOGIN_ALLOWS},
	{"'acl':{'pub':['${username}/%u']}", PUB("ann/%u", ), LOGIN_ALLOWS},
	{"'acl':{'sub':['a/${clientid}']}", SUB("a/+", ), UNNAMED},
	{"'acl':[" ALLOW("all") "'topics':['a','b'],'qos':'0,2'}]", PUB("b", .qos = 2),
         LOGIN_ALLOWS},
	{"'acl':[" ALLOW("all") "'topic':'a','qos':['0',2]}]", SUB("a", .qos = 1), UNNAMED},
	{"'acl':[" ALLOW("all") "'topic':'a','qos':1}]", SUB("a", .is_delivery = true),
         LOGIN_ALLOWS},
	{"'acl':[" DENY("all") "'topic':'a','retain':true}]", PUB("a", ), UNNAMED},
	{"'acl':[" DENY("all") "'topic':'a','retain':1}]", PUB("a", .retain = true), LOGIN_DENIES},
	{"'publish_acl':[{'pattern':'%u/#','max_qos':1}]", PUB("ann/a", .qos = 1), LOGIN_ALLOWS},
	{"'publish_acl':[{'pattern':'%u/#','max_qos':1}]", PUB("ann/a", .qos = 2), UNNAMED},
	{"'publish_acl':[{'pattern':'#','allowed_retain':false}]", PUB("a", .retain = true),
         UNNAMED},
};

START_TEST(the_first_rule_of_a_login_that_names_a_topic_decides)
{
	const FilterNames names = {.client_id = "+", .username = "ann"};

	for (unsigned i = 0; i < G_N_ELEMENTS(decisions); i++) {
		Verdict verdict = read_rules(decisions[i].members);

		ck_assert_msg(verdict.kind == YES &&
		                      login_rights_decide(verdict.rights, &decisions[i].access,
		                                          &names) == decisions[i].decision,
		              "%s: %s", decisions[i].members, decisions[i].access.topic);
		login_rights_free(verdict.rights);
	}
}
END_TEST

START_TEST(a_rule_that_cannot_be_applied_lets_nobody_in)
{
	static const char *const wrong[] = {
		"'acl':'#'",
		"'acl':['#']",
		"'acl':{'deny':[]}",
		"'acl':{'pub':['a/#/b']}",
		"'acl':{'pub':['${client_attrs.team}/#']}",
		"'acl':[{'permission':'allow','topic':'a'}]",
		"'acl':[" ALLOW("read") "'topic':'a'}]",
		"'acl':[" ALLOW("all") "'topic':'a','topics':['b']}]",
		"'acl':[" ALLOW("all") "'topic':'a','qos':3}]",
		"'acl':[" ALLOW("all") "'topic':'a','qos':[]}]",
		"'acl':[" ALLOW("all") "'topic':'a','ipaddr':'192.0.2.1'}]",
		"'acl':[" ALLOW("all") "'who':'a'}]",
		"'publish_acl':[{'pattern':'#'}],'acl':[" DENY("all") "'topic':'a'}]",
		"'publish_acl':[{'pattern':'a-%u'}]",
		"'publish_acl':[{'pattern':'a','max_payload_size':9}]",
		"'subscribe_acl':[{'pattern':'a','modifiers':[['b',0]]}]",
	};

	for (unsigned i = 0; i < G_N_ELEMENTS(wrong); i++)
		ck_assert_msg(read_rules(wrong[i]).kind == UNCLEAR, "%s", wrong[i]);
}
END_TEST

UNIT_MAIN("auth-forms", requests_keep_names_and_topics_as_text, each_form_has_its_own_yes_and_no,
          only_our_form_and_that_of_emqx_read_is_superuser,
          the_first_rule_of_a_login_that_names_a_topic_decides,
          a_rule_that_cannot_be_applied_lets_nobody_in)
