/* SPDX-License-Identifier: Apache-2.0 */
#include "service/http_options.h"

#include <vibemq/log.h>

const VmqOption http_options[] = {
	{.key = "url",
         .type = VMQ_OPTION_STRING,
         .help = "where the service is asked about logins: https://auth.example.org/mqtt"},
	{.key = "rights_url",
         .type = VMQ_OPTION_STRING,
         .restricts = true,
         .help = "where it is asked about topics"},
	{.key = "subscribe_url",
         .type = VMQ_OPTION_STRING,
         .restricts = true,
         .help = "the same for subscriptions"},
	{.key = "superuser_url", .type = VMQ_OPTION_STRING, .help = "where it names superusers"},
	{.key = "form",
         .type = VMQ_OPTION_ENUM,
         .fallback = "vibemq",
         .choices = form_names,
         .help = "the broker for which the service was written"},
	{.key = "encoding",
         .type = VMQ_OPTION_ENUM,
         .choices = form_encodings,
         .help = "how the members are sent, if not as that broker does by default"},
	{.key = "members",
         .type = VMQ_OPTION_SECTIONS,
         .section = form_member_options,
         .help = "members of the requests that are renamed, left out or added"},
	{.key = "headers",
         .type = VMQ_OPTION_SECTIONS,
         .section = form_member_options + 1,
         .help = "further headers of the requests"},
	{.key = "mount_point_attribute",
         .type = VMQ_OPTION_STRING,
         .restricts = true,
         .help = "the member of client_attrs with the client's mount point; none: ignore them all"},
	{.key = "check_certified",
         .type = VMQ_OPTION_BOOL,
         .fallback = "true",
         .help = "in the forms of EMQX and VerneMQ, ask also about logins with a certificate"},
	{.key = "check_passwordless",
         .type = VMQ_OPTION_BOOL,
         .fallback = "true",
         .help = "in the forms of EMQX and VerneMQ, ask also about logins without a password"},
	{.key = "send_group",
         .type = VMQ_OPTION_BOOL,
         .fallback = "true",
         .help = "in the forms of go-auth and VerneMQ, send filters with their $share/GROUP/"},
	{.key = "send_attributes",
         .type = VMQ_OPTION_BOOL,
         .fallback = "false",
         .help = "questions about topics repeat the client_attrs of the answer to the login"},
	{.key = "send_certificate",
         .type = VMQ_OPTION_BOOL,
         .fallback = "false",
         .help = "questions have the subject of the client's certificate, and its listener"},
	{.key = "ca",
         .type = VMQ_OPTION_STRING,
         .restricts = true,
         .help = "file with the authorities that the service's certificate needs"},
	{.key = "timeout",
         .type = VMQ_OPTION_DURATION,
         .fallback = "2s",
         .min = 10,
         .max = 60000,
         .help = "how long the broker waits for an answer"},
	{.key = "cache",
         .type = VMQ_OPTION_DURATION,
         .fallback = "30s",
         .max = 86400000,
         .help = "how long a client that was let in may connect again without a question"},
	SERVICE_RIGHTS_OPTIONS,
	{.key = "max_connections",
         .type = VMQ_OPTION_INT,
         .fallback = "32",
         .min = 1,
         .max = 1000,
         .help = "questions at the same time; others wait"},
	{.key = "allow_204",
         .type = VMQ_OPTION_BOOL,
         .fallback = "false",
         .help = "status 204 lets a client in, as it does at EMQX"},
	{.key = "verdict_member",
         .type = VMQ_OPTION_STRING,
         .restricts = true,
         .help = "the member of the body that has the verdict, such as data.allow"},
	{.key = "verdict_value",
         .type = VMQ_OPTION_STRING,
         .restricts = true,
         .help = "the value of that member, or else of the whole body, that lets a client in"},
	{.key = "ignore_body",
         .type = VMQ_OPTION_BOOL,
         .fallback = "false",
         .help = "status 200 lets a client in, whatever the body says"},
	VMQ_OPTIONS_END,
};

const char *const http_url_keys[N_ASK_KINDS] = {"url", "superuser_url", "rights_url",
                                                "subscribe_url", "subscribe_url"};

void
http_warn(const VmqConf *conf)
{
	const FormTraits *traits = form_get_traits(conf);
	bool              has_rights_url = vmq_conf_has(conf, "rights_url");

	if (traits->asks_deliveries && has_rights_url)
		vmq_warn("auth",
		         "unlike mosquitto, the broker asks the HTTP service about subscriptions, "
		         "not about each delivery: the service must deny a filter with wildcards "
		         "unless the client may read all of its topics");
	for (AskKind kind = 0; kind < ASK_READ; kind++) {
		RequestTarget target = {0};
		const char   *key = http_url_keys[kind];

		if (vmq_conf_has(conf, key) && request_target_read(&target, conf, key, NULL) &&
		    !request_target_is_private(&target))
			vmq_warn("auth",
			         "%s travel to %s unencrypted: use https in the %s of the HTTP "
			         "service",
			         kind == ASK_LOGIN ? "passwords" : "rights", target.host, key);
		request_target_clear(&target);
	}
}
