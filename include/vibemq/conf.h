/* SPDX-License-Identifier: Apache-2.0 */
/*
 * conf.h - the configuration as a tree, and the table of options that describes it
 *
 * A plugin declares its options in a table. The broker checks the plugin's section of the
 * configuration against this table before it calls init(): every key is known, and every value has
 * its type and is in its range. So the functions that read values cannot fail. An option that is
 * not in the configuration has the default of the table. That `fallback` is the value itself, such
 * as 30s, and not YAML: quotes in it are part of the value. A list or a section cannot have one.
 *
 * Threads: the tree does not change after it was loaded. Any thread may read it until the function
 *          that was called with it returns.
 * Memory:  strings live as long as the tree.
 */
#pragma once

#include <vibemq/types.h>

G_BEGIN_DECLS

/* One node of the tree: a mapping, a sequence or a scalar. */
typedef struct VmqConf VmqConf;

typedef enum {
	VMQ_OPTION_STRING,   /* any text */
	VMQ_OPTION_BOOL,     /* true, false, yes, no, on, off */
	VMQ_OPTION_INT,      /* a decimal number */
	VMQ_OPTION_DURATION, /* 250ms, 30s, 5m, 24h, 7d; read in milliseconds */
	VMQ_OPTION_SIZE,     /* 512, 64KiB, 1MiB, 2GiB, or kB, MB, GB; read in bytes */
	VMQ_OPTION_ADDRESS,  /* broker.example:1883, 192.0.2.1:1883, [2001:db8::1]:1883 */
	VMQ_OPTION_ENUM,     /* one of `choices` */
	VMQ_OPTION_LIST,     /* a sequence of scalars; a single scalar is a list of one */
	VMQ_OPTION_SECTION,  /* a mapping; `section` is its table of options */
	VMQ_OPTION_SECTIONS, /* a sequence of such mappings */
} VmqOptionType;

typedef struct VmqOption VmqOption;
struct VmqOption {
	const char        *key;
	VmqOptionType      type;
	const char        *fallback; /* the default; NULL: read as NULL or 0 */
	int64_t            min, max; /* of a number; both 0: no limit. max of a STRING: its bytes */
	const char *const *choices;  /* of an ENUM, terminated by NULL */
	const VmqOption   *section;  /* of a SECTION or SECTIONS */
	const char        *help;     /* one line */
	bool               required;
	bool               reload;   /* SIGHUP may change it while the broker runs */
	bool               restricts;   /* an empty value is an error, unless it is ${NAME:-} */
	bool               secret_file; /* errors hide a value that may be the secret instead */
};

/* Terminates a table of options. */
#define VMQ_OPTIONS_END { .key = NULL }

/*
 * Read an option of a mapping. The table of the mapping must have the key. vmq_conf_get_int() is
 * for VMQ_OPTION_INT, _DURATION and _SIZE.
 */
VMQ_EXPORT const char *vmq_conf_get_string(const VmqConf *conf, const char *key);
VMQ_EXPORT bool        vmq_conf_get_bool(const VmqConf *conf, const char *key);
VMQ_EXPORT int64_t     vmq_conf_get_int(const VmqConf *conf, const char *key);

/* Whether the configuration has a value for this key, rather than the default. */
VMQ_EXPORT bool vmq_conf_has(const VmqConf *conf, const char *key);

/* Returns the value of a LIST, SECTION or SECTIONS; NULL if there is none. */
VMQ_EXPORT const VmqConf *vmq_conf_get(const VmqConf *conf, const char *key);

/* Read a sequence: its length, its items, and the text of an item that is a scalar. */
VMQ_EXPORT unsigned       vmq_conf_length(const VmqConf *list);
VMQ_EXPORT const VmqConf *vmq_conf_at(const VmqConf *list, unsigned i);
VMQ_EXPORT const char    *vmq_conf_scalar(const VmqConf *node);

/* Reads a text as a VMQ_OPTION_DURATION, such as the argument of a command. */
VMQ_EXPORT bool vmq_parse_duration(const char *text, int64_t *ms);

/*
 * Reads another YAML file, such as a list of access rules, and checks it against `options`. On
 * failure it returns NULL and sets `error`, which names the file, the line and the column.
 */
VMQ_EXPORT VmqConf *vmq_conf_load(const char *path, const VmqOption *options, GError **error);
VMQ_EXPORT void     vmq_conf_free(VmqConf *conf); /* accepts NULL */

/*
 * Sets `error` for a value that is wrong in a way that a table cannot describe. The message begins
 * with the place of the value: "vibemqd.yaml:12:9: node_id: ". With `key` NULL it is the place of
 * `conf` itself.
 */
VMQ_EXPORT void vmq_conf_set_error(const VmqConf *conf, GError **error, const char *key,
                                   const char *format, ...) G_GNUC_PRINTF(4, 5);

G_DEFINE_AUTOPTR_CLEANUP_FUNC(VmqConf, vmq_conf_free)

G_END_DECLS
