/* SPDX-License-Identifier: Apache-2.0 */
/* password.c - asks for the password that a command needs */
#include "tools/ctl/password.h"

#include "tools/passwd/prompt.h"

#include <internal/json_line.h>
#include <string.h>

bool
password_add(JsonArray *arguments, JsonObject *request, GError **error)
{
	const char *name = NULL;

	for (unsigned i = 0; i < json_array_get_length(arguments); i++) {
		JsonObject *line = json_array_get_object_element(arguments, i);
		const char *argument = line_text(line, "argument");

		if (line_switch(line, "required") && !json_object_has_member(request, argument))
			return true;
		if (g_str_equal(line_text(line, "value"), PASSWORD_VALUE))
			name = argument;
	}
	if (name == NULL || json_object_has_member(request, "hash") ||
	    json_object_has_member(request, "generate"))
		return true;

	g_autofree char *password = prompt_password(
		json_object_get_string_member_with_default(request, "user", "the user"), error);

	if (password == NULL)
		return false;

	bool is_text = g_utf8_validate(password, -1, NULL);

	if (is_text)
		json_object_set_string_member(request, name, password);
	else
		g_set_error_literal(
			error, G_FILE_ERROR, G_FILE_ERROR_INVAL,
			"the password is not UTF-8: hash it with vibemq-passwd, and give "
			"that with --hash");
	explicit_bzero(password, strlen(password));
	return is_text;
}
