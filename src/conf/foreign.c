/* SPDX-License-Identifier: Apache-2.0 */
#include "conf/foreign.h"

#include "conf/toml.h"
#include "conf/translate.h"

#include <string.h>

#define TOML_LINE      "^(\\[\\[?\\s*[\\w.-]+\\s*\\]\\]?\\s*(#|$)|[\\w.-]+\\s*=)"
#define MOSQUITTO_LINE "^[a-z][a-z0-9_]+[ \\t]+[^:=\\s]"
#define YAML_LINE      "^(- +)?[\\w-]+ *:( |$)"

static bool
matches(const char *pattern, const char *line)
{
	return g_regex_match_simple(pattern, line, G_REGEX_RAW, 0);
}

static char *
explain_toml(const char *text, const char *path, unsigned first)
{
	unsigned bad_line = first;
	g_autoptr(VmqConf) toml =
		g_utf8_validate(text, -1, NULL) ? toml_read(text, &bad_line) : NULL;
	g_autofree char *yaml = toml != NULL ? translate_toml(toml) : NULL;

	if (toml == NULL)
		return g_strdup_printf(
			"%s:%u: this file is TOML, but vibemqd reads YAML, and cannot "
			"translate this line: see vibemqd.yaml(5)",
			path, bad_line);
	return g_strdup_printf("%s:%u: this is TOML, as VibeMQ reads it, but vibemqd reads YAML; "
	                       "write this instead:\n%s",
	                       path, first, g_strchomp(yaml));
}

char *
foreign_explain(VmqText *text, const char *path)
{
	VmqTextLine line;

	if (!vmq_text_next(text, &line))
		return NULL;

	unsigned first = line.number;
	bool     is_toml = matches(TOML_LINE, line.text);

	if (!is_toml && !matches(MOSQUITTO_LINE, line.text))
		return NULL;
	/* One line of YAML shows that the first one is only a mistake in it. */
	while (vmq_text_next(text, &line)) {
		if (strchr(line.text, ':') != NULL && matches(YAML_LINE, line.text))
			return NULL;
	}
	if (is_toml)
		return explain_toml((const char *) vmq_text_get(text).data, path, first);
	return g_strdup_printf(
		"%s:%u: a configuration consists of \"key: value\" lines; if this is "
		"a mosquitto.conf, mosquitto2vibemq converts it",
		path, first);
}
