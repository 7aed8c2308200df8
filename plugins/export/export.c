/* SPDX-License-Identifier: Apache-2.0 */
/* export.c - the plugin export: writes messages to databases, web services and Kafka */
#include "bad_values.h"
#include "common/fence.h"
#include "digests.h"
#include "engine.h"
#include "sender.h"
#include "settings.h"
#include "status.h"
#include "tally.h"
#include "try.h"

#include <curl/curl.h>
#include <internal/certificates.h>
#include <internal/own_plugin.h>
#include <internal/tap.h>
#include <vibemq/plugin.h>

/* A node that cannot join its cluster still has to answer clients. */
#define LONGEST_HOLD_MS 5000

static const VmqOption options[] = {
	{.key = "to",
         .type = VMQ_OPTION_SECTIONS,
         .section = export_options,
         .reload = true,
         .help = "the exports"},
	VMQ_OPTIONS_END,
};

typedef struct {
	Shared     shared;
	GPtrArray *settings, *engines;
	bool       runs_engines;
	Status     status;
	Trials     trials;
	Startup   *startup;
	VmqTimer  *hold;
	VmqCounter start_timeouts;
} Plugin;

static bool
check_loops(const GPtrArray *all, const VmqConf *list, GError **error)
{
	for (unsigned i = 0; i < all->len; i++) {
		const Settings  *settings = all->pdata[i];
		g_autofree char *loop =
			settings->driver->republishes ? fence_find_loop(all, i) : NULL;

		if (loop != NULL) {
			vmq_conf_set_error(
				vmq_conf_at(list, i), error, "republish",
				"messages could go round in a loop (%s); narrow topics, or "
				"add the republished topics to exclude",
				loop);
			return false;
		}
	}
	return true;
}

/* All of them, or NULL with `error`. */
static GPtrArray *
read_settings(const VmqConf *conf, GError **error)
{
	const VmqConf *list = vmq_conf_get(conf, "to");
	g_autoptr(GHashTable) names = g_hash_table_new(g_str_hash, g_str_equal);
	g_autoptr(GPtrArray) all = g_ptr_array_new_with_free_func(settings_unref);

	for (unsigned i = 0; list != NULL && i < vmq_conf_length(list); i++) {
		Settings *settings = settings_new(vmq_conf_at(list, i), error);

		if (settings == NULL)
			return NULL;
		g_ptr_array_add(all, settings);
		if (!g_hash_table_add(names, settings->name)) {
			vmq_conf_set_error(
				vmq_conf_at(list, i), error, NULL,
				"there are two exports with the name %s; give each its own",
				settings->name);
			return NULL;
		}
	}
	return check_loops(all, list, error) ? g_steal_pointer(&all) : NULL;
}

static void
set_taps(const GPtrArray *all)
{
	g_autofree VmqTap *taps = g_new(VmqTap, all->len);
	g_autofree char ***excluded = g_new(char **, all->len);
	g_autofree bool   *has_query = g_new(bool, all->len);

	for (guint i = 0; i < all->len; i++) {
		const Settings *settings = all->pdata[i];

		taps[i] = (VmqTap){settings->name, settings->topics};
		excluded[i] = settings->excluded;
		has_query[i] = settings->select != NULL;
	}
	vmq_taps_set_excluding(taps, excluded, has_query, all->len);
}

static gboolean
has_name(const void *engine, const void *name)
{
	return g_str_equal(engine_get_name(engine), name);
}

/* Those that go on are moved behind the others. */
static void
update_engines(Plugin *plugin)
{
	GPtrArray *engines = plugin->engines;

	vmq_certificates_remove("export");
	for (guint i = 0, at; i < plugin->settings->len; i++) {
		Settings *settings = plugin->settings->pdata[i];

		vmq_certificates_add_file("export", settings->name, settings->cert);
		if (settings->query_error != NULL)
			vmq_error("export",
			          "%s: its messages become dead letters until the query is "
			          "repaired: %s",
			          settings->name, settings->query_error);
		if (g_ptr_array_find_with_equal_func(engines, settings->name, has_name, &at)) {
			engine_reload(engines->pdata[at], settings);
			g_ptr_array_add(engines, g_ptr_array_steal_index(engines, at));
		} else {
			g_ptr_array_add(engines, engine_new(&plugin->shared, settings));
		}
	}
	g_ptr_array_remove_range(engines, 0, engines->len - plugin->settings->len);
	status_search(&plugin->status);
}

static bool
on_check(const VmqConf *conf, GError **error)
{
	g_autoptr(GPtrArray) settings = read_settings(conf, error);

	for (guint i = 0; settings != NULL && vmq_checks_all() && i < settings->len; i++) {
		const Settings *one = settings->pdata[i];

		vmq_certificates_add_file("export", one->name, one->cert);
	}
	return settings != NULL;
}

static void
on_reload(void *state, const VmqConf *conf)
{
	Plugin *plugin = state;
	g_autoptr(GError) error = NULL;
	GPtrArray *settings = read_settings(conf, &error);

	if (settings == NULL) { /* a file has changed since on_check() */
		vmq_error("export", "%s; the old configuration stays in force", error->message);
		return;
	}
	g_ptr_array_unref(plugin->settings);
	plugin->settings = settings;
	set_taps(settings);
	digests_tell(settings, conf);
	if (plugin->runs_engines)
		update_engines(plugin);
}

static void
admit_clients(void)
{
	vmq_taps_hold_clients(false);
}

static void
on_hold_timer(void *unused)
{
	(void) unused;
	admit_clients();
}

/* A stand-in only needs the taps, for the wills and events of the dead node's clients. */
static void
on_started(void *state)
{
	Plugin *plugin = state;

	if (g_getenv("VMQ_STAND_IN") != NULL)
		return;
	plugin->runs_engines = true;
	update_engines(plugin);
	vmq_taps_hold_clients(plugin->engines->len > 0);
	vmq_timer_set(plugin->hold, LONGEST_HOLD_MS);
}

static void
on_ready(void *state)
{
	static const StartupKind kind = {.noun = "export",
	                                 .command = "exports",
	                                 .wait = "the queues of its exports",
	                                 .get_name = engine_get_name,
	                                 .get_queueing = engine_get_queueing,
	                                 .on_over = admit_clients};
	Plugin                  *plugin = state;

	plugin->status.has_joined = true;
	for (guint i = 0; i < plugin->engines->len; i++)
		engine_choose_again(plugin->engines->pdata[i]);
	plugin->startup =
		startup_new(plugin->shared.host, &kind, plugin->engines, plugin->start_timeouts);
}

static void
on_clients_closed(void *state)
{
	Plugin *plugin = state;

	plugin->runs_engines = false;
	g_clear_pointer(&plugin->startup, startup_free);
	status_clear(&plugin->status);
	g_ptr_array_set_size(plugin->engines, 0);
}

static void
export_exit(void *state)
{
	Plugin *plugin = state;

	on_clients_closed(plugin);
	trials_clear(&plugin->trials);
	senders_await(plugin->shared.ending);
	vmq_timer_free(plugin->hold);
	g_ptr_array_unref(plugin->shared.ending);
	g_ptr_array_unref(plugin->engines);
	g_ptr_array_unref(plugin->settings);
	g_free(plugin);
	curl_global_cleanup();
}

static void *
export_init(VmqHost *host, const VmqConf *conf, GError **error)
{
	GPtrArray *settings = read_settings(conf, error);

	if (settings == NULL)
		return NULL;

	Plugin     *plugin = g_new0(Plugin, 1);
	VmqCounter *counters = plugin->shared.counters;

	curl_global_init(CURL_GLOBAL_DEFAULT);
	plugin->settings = settings;
	plugin->engines = g_ptr_array_new_with_free_func(engine_free);
	plugin->hold = vmq_timer_new(on_hold_timer, NULL);
	plugin->shared.host = host;
	plugin->shared.engines = plugin->engines;
	plugin->shared.ending = g_ptr_array_new();
	bad_values_register_counters();
	tally_register_counters();
	counters[COUNT_EXPORTED] = vmq_counter_register(
		"vibemq_export_messages_total", "Messages that the targets of exports have taken");
	counters[COUNT_DEAD_LETTERS] = vmq_counter_register("vibemq_export_dead_letters_total",
	                                                    "Messages that exports have set aside");
	counters[COUNT_FAILURES] = vmq_counter_register(
		"vibemq_export_failures_total", "Attempts of exports that have to be repeated");
	counters[COUNT_HALTS] = vmq_counter_register(
		"vibemq_export_halts_total", "Times that an export has reached max_refusals");
	plugin->start_timeouts =
		vmq_counter_register("vibemq_export_start_timeouts_total",
	                             "Starts that no longer waited for the queue of an export");
	status_init(&plugin->status, host, plugin->engines);
	trials_init(&plugin->trials, host, &plugin->settings);
	set_taps(settings);
	digests_tell(settings, conf);
	return plugin;
}

static const VmqHooks hooks = {
	VMQ_HOOKS_INIT,         .on_started = on_started, .on_ready = on_ready,
	.on_reload = on_reload, .on_check = on_check,     .on_clients_closed = on_clients_closed,
};

VMQ_OWN_PLUGIN;
VMQ_PLUGIN_DEFINE(export, "Writes messages to databases, web services and Kafka", options, &hooks,
                  export_init, export_exit);
