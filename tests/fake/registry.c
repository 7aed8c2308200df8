/* SPDX-License-Identifier: Apache-2.0 */
/* registry.c - an empty registry and no commands, for the plugin auth without a broker */
#include "emqx_users.h"
#include "import.h"
#include "manage.h"
#include "operators.h"

#include <internal/digest.h>
#include <internal/login_prediction.h>
#include <internal/parsed_files.h>
#include <internal/rights_service.h>
#include <internal/section.h>
#include <internal/service_name.h>
#include <internal/threads.h>
#include <vibemq/hash.h>
#include <vibemq/loop.h>
#include <vibemq/registry.h>

const VmqEntry *
vmq_registry_find(G_GNUC_UNUSED const char *prefix, G_GNUC_UNUSED const char *name)
{
	return NULL;
}

const VmqEntry *
vmq_registry_next(G_GNUC_UNUSED const char *prefix, G_GNUC_UNUSED const char *after)
{
	return NULL;
}

char *
vmq_registry_get_field(G_GNUC_UNUSED const char *value, G_GNUC_UNUSED const char *field)
{
	g_assert_not_reached();
}

void
vmq_registry_add_kind(G_GNUC_UNUSED const VmqRegistryKind *kind, G_GNUC_UNUSED void *state)
{
}

void
vmq_registry_remove_kind(G_GNUC_UNUSED const VmqRegistryKind *kind)
{
}

void
vmq_rights_service_set_name(G_GNUC_UNUSED const char *name)
{
}

/* No unit test sends a query to a database. */
VmqSerial *
vmq_serial_new_named(G_GNUC_UNUSED const char *name)
{
	g_assert_not_reached();
}

uint64_t
vmq_serial_add(G_GNUC_UNUSED VmqSerial *serial, G_GNUC_UNUSED VmqInvokeFunc work,
               G_GNUC_UNUSED VmqInvokeFunc done, G_GNUC_UNUSED void *data)
{
	g_assert_not_reached();
}

void
vmq_serial_wait(G_GNUC_UNUSED VmqSerial *serial, G_GNUC_UNUSED uint64_t job)
{
	g_assert_not_reached();
}

void
vmq_serial_free(VmqSerial *serial)
{
	g_assert(serial == NULL);
}

void
vmq_rights_service_set(const VmqRightsService *service)
{
	g_assert(service == NULL);
}

guint
vmq_str_hash(gconstpointer string)
{
	return g_str_hash(string);
}

unsigned
vmq_worker_here(void)
{
	g_assert_not_reached();
}

void
vmq_review_sessions(void)
{
	g_assert_not_reached();
}

void
vmq_health_add_check(G_GNUC_UNUSED VmqHost *host, G_GNUC_UNUSED VmqHealthCheck check,
                     G_GNUC_UNUSED void *state)
{
}

void
vmq_health_report(G_GNUC_UNUSED VmqHealth *health, G_GNUC_UNUSED VmqHealthLevel level,
                  G_GNUC_UNUSED const char *cause, G_GNUC_UNUSED const char *remedy,
                  G_GNUC_UNUSED const char *format, ...)
{
	g_assert_not_reached();
}

void
vmq_status_set(G_GNUC_UNUSED const char *key, G_GNUC_UNUSED const char *value)
{
}

char *
vmq_digest_set(G_GNUC_UNUSED const GPtrArray *texts)
{
	return g_strdup("");
}

char *
vmq_digest_section(G_GNUC_UNUSED const VmqConf *section, G_GNUC_UNUSED const char *keys)
{
	return g_strdup("");
}

char *
vmq_digest_url(G_GNUC_UNUSED const char *url, G_GNUC_UNUSED GPtrArray *hosts)
{
	return g_strdup("");
}

void
vmq_digest_add_hosts(G_GNUC_UNUSED const VmqDigestKind *kind, G_GNUC_UNUSED const char *name,
                     G_GNUC_UNUSED const GPtrArray *hosts)
{
}

void
vmq_digests_remove(G_GNUC_UNUSED const VmqDigestKind *kind)
{
}

void
vmq_digest_add(G_GNUC_UNUSED const VmqDigestKind *kind, G_GNUC_UNUSED const char *name,
               G_GNUC_UNUSED const char *text)
{
}

bool
vmq_client_is_clean_start(G_GNUC_UNUSED const VmqClient *client)
{
	return true;
}

const char *
vmq_client_get_mount(G_GNUC_UNUSED const VmqClient *client)
{
	return "";
}

uint16_t
vmq_client_get_checked_by(G_GNUC_UNUSED const VmqClient *client)
{
	return 0;
}

void
manage_start(G_GNUC_UNUSED VmqHost *host, G_GNUC_UNUSED _Atomic(Settings *) *settings)
{
}

void
import_start(G_GNUC_UNUSED VmqHost *host, G_GNUC_UNUSED _Atomic(Settings *) *settings)
{
}

void
emqx_users_start(G_GNUC_UNUSED VmqHost *host, G_GNUC_UNUSED _Atomic(Settings *) *settings)
{
}

void
vmq_commands_add(G_GNUC_UNUSED VmqHost *host, G_GNUC_UNUSED const VmqCommand *commands,
                 G_GNUC_UNUSED void *state)
{
}

void
vmq_answer_line(G_GNUC_UNUSED VmqAnswer *answer, G_GNUC_UNUSED const char *type)
{
}

void
vmq_answer_text(G_GNUC_UNUSED VmqAnswer *answer, G_GNUC_UNUSED const char *key,
                G_GNUC_UNUSED const char *value)
{
}

void
vmq_answer_number(G_GNUC_UNUSED VmqAnswer *answer, G_GNUC_UNUSED const char *key,
                  G_GNUC_UNUSED int64_t value)
{
}

void
vmq_answer_switch(G_GNUC_UNUSED VmqAnswer *answer, G_GNUC_UNUSED const char *key,
                  G_GNUC_UNUSED bool value)
{
}

void
operators_start(G_GNUC_UNUSED _Atomic(Settings *) *settings)
{
}

void
operators_stop(void)
{
}

void
vmq_client_set_verified_name(VmqConnect *connect, const char *name)
{
	connect->username = name;
}

void
vmq_client_set_narrowed(G_GNUC_UNUSED VmqConnect *connect)
{
}

VmqBytes
vmq_client_get_password(const VmqConnect *connect)
{
	return connect->password;
}

void
vmq_name_reader_set(G_GNUC_UNUSED const VmqNameReader *reader)
{
}

void
vmq_login_predictor_set(G_GNUC_UNUSED VmqLoginPredictor predictor)
{
}

bool
vmq_client_is_foreign_page(G_GNUC_UNUSED const VmqConnect *connect)
{
	return false;
}

const char *
vmq_client_get_name_token(G_GNUC_UNUSED const VmqClient *client)
{
	return NULL;
}

char *
vmq_client_format_subject(G_GNUC_UNUSED const VmqClient *client)
{
	return g_strdup("");
}

char *
vmq_client_format_common_name(G_GNUC_UNUSED const VmqClient *client)
{
	return g_strdup("");
}

bool
vmq_conf_is_folded(G_GNUC_UNUSED const VmqConf *conf, G_GNUC_UNUSED const char *key)
{
	return false;
}

void
vmq_client_add_mount(G_GNUC_UNUSED VmqConnect *connect, G_GNUC_UNUSED const char *mount)
{
}

void
vmq_expect_tokens(void)
{
}

void
vmq_expect_mounts(void)
{
}

const char *
vmq_next_listener(G_GNUC_UNUSED unsigned *position, G_GNUC_UNUSED bool *identifies)
{
	return NULL;
}

/* Each call of vmq_parsed_file_get() parses its file. */
struct VmqParsedFile {
	const VmqFileFormat *format;
	void                *value;
};

void
vmq_parsed_files_set_lister(G_GNUC_UNUSED VmqHost *host, G_GNUC_UNUSED VmqListFilesFunc list)
{
}

void
vmq_parsed_files_add(G_GNUC_UNUSED const VmqFileFormat *format, G_GNUC_UNUSED const char *path)
{
}

VmqParsedFile *
vmq_parsed_file_get(const VmqFileFormat *format, const char *path, GError **error)
{
	g_autoptr(VmqText) text = vmq_text_load(path, VMQ_TEXT_PLAIN, 0, error);
	VmqParsedFile file = {format, text != NULL ? format->parse(text, path, error) : NULL};

	return file.value != NULL ? g_memdup2(&file, sizeof(file)) : NULL;
}

const void *
vmq_parsed_file_get_value(const VmqParsedFile *file)
{
	return file->value;
}

void
vmq_parsed_file_unref(void *data)
{
	VmqParsedFile *file = data;

	file->format->free(file->value);
	g_free(file);
}
