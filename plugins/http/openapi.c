/* SPDX-License-Identifier: Apache-2.0 */
/* openapi.c - describes /api/v1 in OpenAPI 3.0 */
#include "openapi.h"

#include "schema.h"
#include "strict.h"

#include <internal/control.h>

/* In the JSON of this file, ' stands for a double quote. */
#define REF(name)     "{'$ref':'#/components/schemas/" name "'}"
#define CONTENT(name) "'content':{'application/json':{'schema':" REF(name) "}}"

/* clang-format off */
#define LISTS \
	"'items':{'type':'array','items':" REF("Item") "}," \
	"'errors':{'description':'If this is not empty, the items of these nodes are missing.'," \
		"'type':'array','items':" REF("NodeError") "}"

#define OUTCOME "'outcome':{'type':'string','enum':['unchanged','unknown']}"

static const char head[] =
	"{'openapi':'3.0.3',"
	"'info':{'title':'vibemq','version':'1','description':'The commands of vibemqctl(1).'},"
	"'servers':[{'url':'/api/v1'}],"
	"'security':[{'token':[]}]";

static const char components[] =
	",'components':{'securitySchemes':{'token':{'type':'http','scheme':'bearer'}},'schemas':{"
	"'Item':{'description':'Its other members depend on its type.',"
		"'type':'object','required':['type'],'additionalProperties':true,"
		"'properties':{'type':{'type':'string'},'node':{'type':'string'}}},"
	"'NodeError':{'type':'object','required':['error'],'properties':{"
		"'node':{'type':'string'},'error':{'type':'string'},'code':{'type':'string'},"
		OUTCOME "}},"
	"'Answer':{'type':'object','required':['items','errors'],'properties':{" LISTS ","
		"'omitted':{'description':'Items of a large change that are not listed.',"
			"'type':'integer'}}},"
	"'Page':{'type':'object','required':['items','errors','total'],'properties':{" LISTS ","
		"'total':{'description':'The items of all pages.','type':'integer'},"
		"'next':{'description':'Pass it as after. The last page has none.','type':'string'}}},"
	"'Error':{'type':'object','required':['error'],'properties':{"
		"'error':{'type':'string'}," OUTCOME "," LISTS "}},"
	"'Pair':{'type':'object','required':['name','value'],'additionalProperties':false,"
		"'properties':{'name':{'type':'string'},'value':{'type':'string'}}},"
	"'Message':";

static const char *const kinds[] = {
	[KIND_TEXT] = "'type':'string'",
	[KIND_SWITCH] = "'type':'boolean'",
	[KIND_NUMBER] = "'type':'integer','format':'int64'",
	[KIND_LIST] = "'type':'array','items':{'type':'string','pattern':'^[^,\\\\x00]+$'}",
	[KIND_PAIRS] = "'oneOf':[{'type':'object','additionalProperties':{'type':'string'}},"
		"{'type':'array','items':" REF("Pair") "}]",
	[KIND_MESSAGES] = "'type':'array','items':" REF("Message") ","
		"'maxItems':" G_STRINGIFY(SCHEMA_MAX_MESSAGES),
};
/* clang-format on */

#define NO_NUL "'pattern':'^[^\\\\x00]*$'"

/* What is known about texts, by VmqArgument.value. The commands check it. */
static const struct {
	const char *value, *keywords;
} texts[] = {
	{"BASE64", ",'format':'byte'"},
	{"FILTER", ",'minLength':1," NO_NUL},
	{"KEY", ",'pattern':'^([0-9a-fA-F]{2})*$'"},
	{"NETWORK", ",'minLength':2,'example':'192.0.2.0/24'," NO_NUL},
	{"PASSWORD", ",'format':'password'," NO_NUL},
	{"PATTERN", ",'maxLength':256," NO_NUL},
	{"TOPIC", ",'pattern':'^[^+#\\\\x00]*$'"},
};

static const struct {
	const char *status, *meaning;
	unsigned    flags; /* only commands with these have the status */
} failures[] = {
	{"400", "The request does not fit the schema, or the command refuses its values."},
	{"401", "The token is missing or not valid."},
	{"403", "The token lacks the right."},
	{"404", "What the request names does not exist, or nobody subscribes to its topic."},
	{"409", "It exists already, or is in use."},
	{"413", "The body is too large."},
	{"415", "The body is not application/json."},
	{"502", "The device has replied, but the payload is too large for an answer.",
         VMQ_COMMAND_WAITS},
	{"503", "A node is busy, does not answer, or cannot make the change safe. Try again."},
	{"504", "The device has not replied within timeout_s.", VMQ_COMMAND_WAITS},
};

static void
put(GString *out, const char *json)
{
	for (; *json != '\0'; json++)
		g_string_append_c(out, *json == '\'' ? '"' : *json);
}

static void
put_text(GString *out, const char *name, const char *text)
{
	strict_put_name(out, name);
	strict_quote(out, text != NULL ? text : "");
}

static void
put_rules(GString *out, const VmqArgument *argument)
{
	const char *keywords = "," NO_NUL;

	for (unsigned i = 0; i < G_N_ELEMENTS(texts); i++)
		if (g_str_equal(argument->value, texts[i].value))
			keywords = texts[i].keywords;
	put(out, keywords);
	/* The empty branch has the topics that begin with a slash. */
	if (g_str_equal(argument->value, "TOPIC") && !g_str_equal(argument->name, "branch"))
		put(out, ",'minLength':1");
}

static void
put_schema(GString *out, const Member *member)
{
	put(out, "{");
	put(out, kinds[member->kind]);
	if (member->kind == KIND_NUMBER)
		g_string_append_printf(
			out, ",\"minimum\":%" G_GINT64_FORMAT ",\"maximum\":%" G_GINT64_FORMAT,
			member->min, member->max);
	if (member->kind == KIND_TEXT)
		put_rules(out, member->argument);
	put_text(out, "description", member->argument->help);
	put(out, "}");
}

/* Returns whether a member is required. */
static bool
put_object(GString *out, const VmqCommand *command, Where where)
{
	g_autoptr(GString) required = g_string_new(NULL);

	put(out, "{'type':'object','additionalProperties':false,'properties':{");
	FOR_EACH_ARGUMENT (argument, command, where) {
		Member member = schema_describe(command, argument, where);

		strict_put_name(out, member.argument->name);
		put_schema(out, &member);
		if (member.argument->is_required)
			strict_quote(g_string_append(required, ","), member.argument->name);
	}
	put(out, "}");
	if (required->len > 0)
		g_string_append_printf(out, ",\"required\":[%s]", required->str + 1);
	put(out, "}");
	return required->len > 0;
}

static void
put_parameters(GString *out, const VmqCommand *command)
{
	unsigned n = 0;

	put(out, ",'parameters':[");
	FOR_EACH_ARGUMENT (argument, command, IN_QUERY) {
		Member member = schema_describe(command, argument, IN_QUERY);

		put(out, n++ > 0 ? ",{" : "{");
		put_text(out, "name", member.argument->name);
		put_text(out, "description", member.argument->help);
		put(out, member.argument->is_required ? ",'required':true" : "");
		put(out, ",'in':'query','schema':");
		put_schema(out, &member);
		put(out, "}");
	}
	put(out, "]");
}

static void
put_responses(GString *out, const VmqCommand *command)
{
	put(out, ",'responses':{'200':{'description':");
	if (command->flags & VMQ_COMMAND_LIVE)
		put(out, "'An item in each line, as it "
		         "happens.','content':{'application/x-ndjson':{}}}");
	else if (schema_is_paged(command))
		put(out, "'One page for all nodes.'," CONTENT("Page") "}");
	else
		put(out, "'The answers of the nodes.'," CONTENT("Answer") "}");
	for (unsigned i = 0; i < G_N_ELEMENTS(failures); i++)
		if ((command->flags & failures[i].flags) == failures[i].flags)
			g_string_append_printf(
				out, ",\"%s\":{\"$ref\":\"#/components/responses/Error%s\"}",
				failures[i].status, failures[i].status);
	put(out, "}");
}

static void
put_operation(GString *out, const VmqCommand *command, Where where)
{
	const char      *method = where == IN_QUERY ? "get" : "post";
	g_autofree char *id = g_strconcat(method, "-", command->name, NULL);

	strict_put_name(out, method);
	put(out, "{");
	put_text(out, "operationId", id);
	put_text(out, "summary", command->help);
	if (where == IN_QUERY) {
		put_parameters(out, command);
	} else {
		put(out, ",'requestBody':{'content':{'application/json':{'schema':");
		put(out, put_object(out, command, where) ? "}},'required':true}" : "}}}");
	}
	put_responses(out, command);
	put(out, "}");
}

static void
put_path(GString *out, const VmqCommand *command)
{
	g_autofree char *path = g_strconcat("/", command->name, NULL);

	strict_put_name(out, path);
	put(out, "{");
	if (!(command->flags & VMQ_COMMAND_CHANGES))
		put_operation(out, command, IN_QUERY);
	put_operation(out, command, IN_BODY);
	put(out, "}");
}

char *
openapi_print(VmqHost *host)
{
	GString          *out = g_string_new(NULL);
	const VmqCommand *command;

	put(out, head);
	put(out, ",'paths':{");
	for (unsigned i = 0; (command = vmq_commands_get(host, i)) != NULL; i++)
		if (schema_find_command(host, command->name) == command)
			put_path(out, command);
	put(out, "}");
	put(out, components);
	put_object(out, schema_find_command(host, "publish"), IN_BATCH);
	put(out, "},'responses':{");
	for (unsigned i = 0; i < G_N_ELEMENTS(failures); i++) {
		g_autofree char *name = g_strconcat("Error", failures[i].status, NULL);

		strict_put_name(out, name);
		put(out, "{" CONTENT("Error"));
		put_text(out, "description", failures[i].meaning);
		put(out, "}");
	}
	put(out, "}}}\n");
	return g_string_free(out, FALSE);
}
