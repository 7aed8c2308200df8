/* SPDX-License-Identifier: Apache-2.0 */
/*
 * test-remote.c - the stores in etcd and in Kubernetes, against servers on loopback
 *
 * Each test starts its etcd, or tests/lib/kube_mock.py. `./dev kubernetes` starts a real API server
 * instead, and sets VMQ_KUBE_URL, and VMQ_KUBE_FOLDER to a folder like that of the mock.
 */
#include "store/etcd.h"
#include "store/kubernetes.h"
#include "store/map_codec.h"
#include "unit.h"

#include <netinet/in.h>
#include <signal.h>
#include <stdio.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#define PATIENCE_MS 120000

typedef struct {
	char    *folder, *url, *cert, *key;
	GPid     pid;
	unsigned port, peer_port;
	char    *config_map, *token_file; /* NULL: it is etcd */
} Server;

/* What is left out suits the server. */
typedef struct {
	const char *const *endpoints;
	const char        *ca_file, *cert_file, *key_file;
	const char        *user, *password, *namespace;
	unsigned           timeout_ms;
} Settings;

/* A user of a store, with the last answer. */
typedef struct {
	Store   *store;
	unsigned n_answers;
	uint64_t known;
	Map     *map;
	GError  *error;
} Client;

typedef struct {
	void (*work)(void *), (*done)(void *), *data;
} Job;

static GQueue jobs = G_QUEUE_INIT;

static void
offload(void (*work)(void *), void (*done)(void *), void *data)
{
	g_queue_push_tail(&jobs, g_memdup2(&(Job){work, done, data}, sizeof(Job)));
}

static void *
do_work(void *data)
{
	((Job *) data)->work(((Job *) data)->data);
	return data;
}

/* Those that wait run at the same time. */
static void
run_jobs(void)
{
	while (jobs.length > 0) {
		g_autoptr(GPtrArray) threads = g_ptr_array_new();

		while (jobs.length > 0)
			g_ptr_array_add(threads,
			                g_thread_new("job", do_work, g_queue_pop_head(&jobs)));
		for (unsigned i = 0; i < threads->len; i++) {
			g_autofree Job *job = g_thread_join(threads->pdata[i]);

			job->done(job->data);
		}
	}
}

static void
on_answer(void *data, uint64_t known, const Map *map, const GError *error)
{
	Client *client = data;

	client->n_answers++;
	client->known = known;
	map_set(&client->map, map);
	g_clear_error(&client->error);
	client->error = error != NULL ? g_error_copy(error) : NULL;
}

static Client *
client_new(const Server *server, Settings settings)
{
	Client      *client = g_new0(Client, 1);
	const char  *endpoints[] = {server->url, NULL};
	RemoteConfig config = {settings.endpoints != NULL ? settings.endpoints : endpoints,
	                       settings.ca_file,
	                       settings.cert_file,
	                       settings.key_file,
	                       settings.timeout_ms != 0 ? settings.timeout_ms : PATIENCE_MS,
	                       offload};
	g_autofree char *password_file = NULL;

	if (settings.user != NULL) {
		password_file = g_strdup_printf("%s/%s-%s", server->folder, settings.user,
		                                settings.password);
		ck_assert(g_file_set_contents(password_file, settings.password, -1, NULL));
	}
	if (server->config_map != NULL) {
		config.ca_file = server->cert;
		client->store = kubernetes_new(
			&config, &(KubernetesConfig){settings.namespace != NULL ? settings.namespace
		                                                                : "test",
		                                     server->config_map, server->token_file});
	} else {
		client->store =
			etcd_new(&config, &(EtcdConfig){"map", settings.user, password_file});
	}
	client->store->on_answer = on_answer;
	client->store->data = client;
	return client;
}

static void
client_free(Client *client)
{
	remote_free(client->store);
	map_unref(client->map);
	g_clear_error(&client->error);
	g_free(client);
}

G_DEFINE_AUTOPTR_CLEANUP_FUNC(Client, client_free)

static void
read_map(Client *client)
{
	client->store->ops->read(client->store, 0);
	run_jobs();
}

/* Maps differ by `mark`. */
static void
begin_swap(Client *client, uint64_t cluster, uint64_t version, uint64_t mark)
{
	g_autoptr(Map) map = map_new(cluster, mark);

	map->version = version;
	ck_assert(map_seal(map, NULL));
	client->store->ops->swap(client->store, map);
}

/* Returns the mark of the answer; 0: there is no map. */
static uint64_t
swap(Client *client, uint64_t cluster, uint64_t version, uint64_t mark)
{
	begin_swap(client, cluster, version, mark);
	run_jobs();
	ck_assert_msg(client->error == NULL, "%s",
	              client->error != NULL ? client->error->message : "");
	ck_assert_uint_eq(client->known, version - 1);
	return client->map != NULL ? client->map->founded_ms : 0;
}

static void
assert_error(const Client *client, GQuark domain, int code, const char *words)
{
	ck_assert(client->error != NULL && client->map == NULL);
	ck_assert_msg(g_error_matches(client->error, domain, code) &&
	                      strstr(client->error->message, words) != NULL,
	              "%s", client->error->message);
}

/* ---- the server ---- */

/* A socket on a free port of loopback. */
static int
bind_port(unsigned *port)
{
	struct sockaddr_in address = {AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
	socklen_t          size = sizeof(address);
	int                fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

	ck_assert_int_eq(bind(fd, (struct sockaddr *) &address, size), 0);
	ck_assert_int_eq(getsockname(fd, (struct sockaddr *) &address, &size), 0);
	*port = ntohs(address.sin_port);
	return fd;
}

static void
run(const char *const *argv)
{
	int status;

	ck_assert(g_spawn_sync(NULL, (char **) argv, NULL,
	                       G_SPAWN_SEARCH_PATH | G_SPAWN_STDOUT_TO_DEV_NULL |
	                               G_SPAWN_STDERR_TO_DEV_NULL,
	                       NULL, NULL, NULL, NULL, &status, NULL));
	ck_assert_msg(status == 0, "%s has failed", argv[0]);
}

static void
tell(const Server *server, const char *path, const char *json)
{
	g_autofree char *url = g_strconcat(server->url, path, NULL);

	run((const char *[]){"curl", "--noproxy", "*", "-sf", "-d", json, url, NULL});
}

static void
end_with_parent(void *data)
{
	(void) data;
	prctl(PR_SET_PDEATHSIG, SIGKILL);
}

static void
server_run(Server *server)
{
	g_autofree char *peer = g_strdup_printf("http://127.0.0.1:%u", server->peer_port);
	g_autofree char *all = g_strconcat("default=", peer, NULL);
	const char      *argv[] = {"etcd",
	                           "--data-dir",
	                           "data",
	                           "--listen-client-urls",
	                           server->url,
	                           "--advertise-client-urls",
	                           server->url,
	                           "--listen-peer-urls",
	                           peer,
	                           "--initial-advertise-peer-urls",
	                           peer,
	                           "--initial-cluster",
	                           all,
	                           "--bcrypt-cost=4",
	                           "--heartbeat-interval=20",
	                           "--election-timeout=100",
                              server->cert != NULL ? "--cert-file" : NULL,
	                           server->cert,
	                           "--key-file",
	                           server->key,
	                           "--trusted-ca-file",
	                           server->cert,
	                           "--client-cert-auth",
	                           NULL};

	ck_assert_msg(g_spawn_async(server->folder, (char **) argv, NULL,
	                            G_SPAWN_SEARCH_PATH | G_SPAWN_DO_NOT_REAP_CHILD |
	                                    G_SPAWN_STDOUT_TO_DEV_NULL | G_SPAWN_STDERR_TO_DEV_NULL,
	                            end_with_parent, NULL, &server->pid, NULL),
	              "etcd does not start: install the package etcd-server");

	g_autoptr(Client) client = client_new(server, (Settings){.ca_file = server->cert,
	                                                         .cert_file = server->cert,
	                                                         .key_file = server->key});
	int64_t end_us = g_get_monotonic_time() + INT64_C(1000) * PATIENCE_MS;

	for (read_map(client); client->error != NULL && client->error->code != REMOTE_ERROR_DENIED;
	     read_map(client)) {
		ck_assert_msg(g_get_monotonic_time() < end_us &&
		                      waitpid(server->pid, NULL, WNOHANG) == 0,
		              "%s", client->error->message);
		g_usleep(50000);
	}
}

static Server *
server_new(bool has_tls)
{
	Server *server = g_new0(Server, 1);
	int     fd = bind_port(&server->port);

	close(bind_port(&server->peer_port));
	close(fd);
	server->folder = g_dir_make_tmp("vibemq-etcd-XXXXXX", NULL);
	server->url =
		g_strdup_printf("%s://127.0.0.1:%u", has_tls ? "https" : "http", server->port);
	if (has_tls) {
		server->cert = g_build_filename(server->folder, "cert.pem", NULL);
		server->key = g_build_filename(server->folder, "key.pem", NULL);
		run((const char *[]){"openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt",
		                     "ec_paramgen_curve:P-256", "-nodes", "-subj", "/O=test",
		                     "-addext", "subjectAltName=IP:127.0.0.1", "-keyout",
		                     server->key, "-out", server->cert, NULL});
	}
	server_run(server);
	return server;
}

static void
server_kill(const Server *server)
{
	if (server->pid == 0)
		return;
	kill(server->pid, SIGKILL);
	waitpid(server->pid, NULL, 0);
}

static void
server_free(Server *server)
{
	server_kill(server);
	run((const char *[]){"rm", "-r", server->folder, NULL});
	g_free(server->folder);
	g_free(server->url);
	g_free(server->cert);
	g_free(server->key);
	g_free(server->config_map);
	g_free(server->token_file);
	g_free(server);
}

G_DEFINE_AUTOPTR_CLEANUP_FUNC(Server, server_free)

static char *
read_token(const Server *server, const char *name)
{
	g_autofree char *folder = g_path_get_dirname(server->cert);
	g_autofree char *path = g_build_filename(folder, name, NULL);
	char            *token = kubernetes_read_word(path, NULL);

	ck_assert_ptr_nonnull(token);
	return token;
}

static void
set_token(const Server *server, const char *token)
{
	ck_assert(g_file_set_contents(server->token_file, token, -1, NULL));
}

static void
start_mock(Server *server)
{
	g_autofree char *script =
		g_build_filename(g_getenv("VMQ_TOP_SRCDIR"), "tests/lib/kube_mock.py", NULL);
	const char *argv[] = {"python3", "-I", script, server->folder, NULL};
	char        line[100];
	int         fd;

	ck_assert(g_spawn_async_with_pipes(
		NULL, (char **) argv, NULL, G_SPAWN_SEARCH_PATH | G_SPAWN_DO_NOT_REAP_CHILD,
		end_with_parent, NULL, &server->pid, NULL, &fd, NULL, NULL));

	FILE *output = fdopen(fd, "r");

	ck_assert_ptr_nonnull(fgets(line, sizeof(line), output));
	fclose(output);
	server->url = g_strdup(g_strchomp(line));
}

static Server *
api_server_new(void)
{
	Server     *server = g_new0(Server, 1);
	const char *real = g_getenv("VMQ_KUBE_FOLDER");

	server->folder = g_dir_make_tmp("vibemq-kubernetes-XXXXXX", NULL);
	server->config_map = g_uuid_string_random();
	server->token_file = g_build_filename(server->folder, "mounted", NULL);
	server->cert = g_build_filename(real != NULL ? real : server->folder, "ca.crt", NULL);
	if (real != NULL)
		server->url = g_strdup(g_getenv("VMQ_KUBE_URL"));
	else
		start_mock(server);

	g_autofree char *token = read_token(server, "token");

	set_token(server, token);
	return server;
}

/* Returns the ConfigMap as it is afterwards. `members` are what POST and PUT write, as JSON. */
static char *
ask_api_server(const Server *server, const char *method, const char *members)
{
	g_autofree char *token = read_token(server, "token");
	g_autofree char *header = g_strconcat("Authorization: Bearer ", token, NULL);
	g_autofree char *url =
		g_strconcat(server->url, "/api/v1/namespaces/test/configmaps",
	                    g_str_equal(method, "POST") ? NULL : "/", server->config_map, NULL);
	g_autofree char *json = g_strdup_printf(
		"{\"metadata\":{\"name\":\"%s\",\"labels\":{\"team\":\"blue\"}},%s}",
		server->config_map, members != NULL ? members : "");
	const char *argv[] = {"curl",     "--noproxy",
	                      "*",        "-sf",
	                      "--cacert", server->cert,
	                      "-H",       header,
	                      "-H",       "Content-Type: application/json",
	                      "-X",       method,
	                      url,        members != NULL ? "-d" : NULL,
	                      json,       NULL};
	char       *output;
	int         status;

	ck_assert(g_spawn_sync(NULL, (char **) argv, NULL, G_SPAWN_SEARCH_PATH, NULL, NULL, &output,
	                       NULL, &status, NULL));
	ck_assert_msg(status == 0, "%s has failed", method);
	return output;
}

/* ---- what is true of both stores ---- */

static void
check_that_only_the_next_version_is_stored(const Server *server)
{
	g_autoptr(Client) client = client_new(server, (Settings){0});

	ck_assert_uint_eq(swap(client, 7, 2, 10), 0);
	ck_assert_uint_eq(swap(client, 7, 1, 11), 11);
	ck_assert_uint_eq(swap(client, 8, 1, 12), 11);
	ck_assert_uint_eq(swap(client, 8, 2, 13), 11);
	ck_assert_uint_eq(swap(client, 7, 3, 14), 11);
	ck_assert_uint_eq(swap(client, 7, 2, 15), 15);

	/* Of requests that wait, the last swap is kept. */
	client->n_answers = 0;
	client->store->ops->read(client->store, 2);
	begin_swap(client, 7, 3, 16);
	begin_swap(client, 7, 3, 17);
	read_map(client);
	ck_assert(client->n_answers == 2 && client->map->founded_ms == 17);

	begin_swap(client, 7, 4, 18);
	g_clear_pointer(&client->store, remote_free);
	run_jobs();
	ck_assert_uint_eq(client->n_answers, 2);
}

static void
check_that_one_of_several_swaps_wins(const Server *server)
{
	Client *clients[4];

	for (size_t i = 0; i < G_N_ELEMENTS(clients); i++)
		clients[i] = client_new(server, (Settings){0});
	for (uint64_t version = 1; version <= 20; version++) {
		for (size_t i = 0; i < G_N_ELEMENTS(clients); i++)
			begin_swap(clients[i], 7, version, 1 + i);
		run_jobs();
		for (size_t i = 0; i < G_N_ELEMENTS(clients); i++) {
			ck_assert_msg(clients[i]->error == NULL, "%s",
			              clients[i]->error != NULL ? clients[i]->error->message : "");
			ck_assert_ptr_nonnull(clients[i]->map);
			ck_assert_uint_eq(clients[i]->map->version, version);
			ck_assert_uint_eq(clients[i]->map->founded_ms, clients[0]->map->founded_ms);
		}
	}
	for (size_t i = 0; i < G_N_ELEMENTS(clients); i++)
		client_free(clients[i]);
}

/* As swap(). */
static uint64_t
restore(Client *client, uint64_t cluster, uint64_t version, uint64_t mark)
{
	g_autoptr(Map) map = map_new(cluster, mark);

	map->version = version;
	ck_assert(map_seal(map, NULL));
	client->store->ops->restore(client->store, map);
	run_jobs();
	ck_assert_ptr_nonnull(client->map);
	return client->map->founded_ms;
}

static void
check_that_a_restore_only_goes_forward(const Server *server)
{
	g_autoptr(Client) client = client_new(server, (Settings){0});

	ck_assert_uint_eq(restore(client, 7, 50, 1), 1);
	ck_assert_uint_eq(restore(client, 7, 50, 2), 1);
	ck_assert_uint_eq(restore(client, 7, 49, 3), 1);
	ck_assert_uint_eq(restore(client, 8, 60, 4), 1);
}

START_TEST(only_the_next_version_of_the_same_cluster_is_stored)
{
	g_autoptr(Server) etcd = server_new(false);
	g_autoptr(Server) kubernetes = api_server_new();

	check_that_only_the_next_version_is_stored(etcd);
	check_that_only_the_next_version_is_stored(kubernetes);
	check_that_a_restore_only_goes_forward(etcd);
	check_that_a_restore_only_goes_forward(kubernetes);
}
END_TEST

START_TEST(of_swaps_at_the_same_time_one_wins_and_all_learn_which)
{
	g_autoptr(Server) etcd = server_new(false);
	g_autoptr(Server) kubernetes = api_server_new();

	check_that_one_of_several_swaps_wins(etcd);
	check_that_one_of_several_swaps_wins(kubernetes);
}
END_TEST

/* ---- etcd ---- */

START_TEST(a_value_that_is_no_map_is_reported_and_not_overwritten)
{
	g_autoptr(Server) server = server_new(false);
	g_autoptr(Client) client = client_new(server, (Settings){0});

	/* "map" and "junk"; and then an empty value. */
	tell(server, "/v3/kv/put", "{\"key\":\"bWFw\",\"value\":\"anVuaw==\"}");
	for (int i = 0; i < 2; i++) {
		begin_swap(client, 7, 1, 1);
		read_map(client);
		assert_error(client, MAP_ERROR, MAP_ERROR_DAMAGED, "does not begin with VMQM");
		tell(server, "/v3/kv/put", "{\"key\":\"bWFw\"}");
	}
}
END_TEST

START_TEST(endpoints_that_fail_are_skipped_and_named)
{
	g_autoptr(Server) server = server_new(false);
	unsigned         port;
	int              fd = bind_port(&port);
	g_autofree char *closed = g_strdup_printf("http://127.0.0.1:%u", port);
	g_autofree char *wrong = g_strconcat(server->url, "/other", NULL);
	g_autofree char *right = g_strconcat(server->url, "/", NULL);
	g_autoptr(Client) client = client_new(
		server, (Settings){.endpoints = (const char *[]){closed, wrong, right, NULL}});
	g_autoptr(Client) lost =
		client_new(server, (Settings){.endpoints = (const char *[]){wrong, NULL}});
	g_autoptr(Client) waiting = client_new(
		server, (Settings){.endpoints = (const char *[]){closed, NULL}, .timeout_ms = 100});

	ck_assert_uint_eq(swap(client, 7, 1, 1), 1);
	read_map(lost);
	assert_error(lost, REMOTE_ERROR, REMOTE_ERROR_ANSWER, "status 404");
	ck_assert_int_eq(listen(fd, 1), 0);
	read_map(waiting);
	assert_error(waiting, REMOTE_ERROR, REMOTE_ERROR_UNREACHABLE, closed);
	close(fd);
}
END_TEST

START_TEST(a_user_logs_in_again_when_the_token_is_void_and_a_wrong_one_is_told)
{
	g_autoptr(Server) server = server_new(false);
	g_autoptr(Client) root = client_new(server, (Settings){.user = "root", .password = "a\"b"});
	g_autoptr(Client) wrong = client_new(server, (Settings){.user = "root", .password = "x"});
	g_autoptr(Client) guest = client_new(server, (Settings){.user = "guest", .password = "g"});
	g_autoptr(Client) nobody = client_new(server, (Settings){0});

	tell(server, "/v3/auth/user/add", "{\"name\":\"root\",\"password\":\"a\\\"b\"}");
	tell(server, "/v3/auth/user/add", "{\"name\":\"guest\",\"password\":\"g\"}");
	tell(server, "/v3/auth/user/grant", "{\"user\":\"root\",\"role\":\"root\"}");
	tell(server, "/v3/auth/enable", "{}");
	ck_assert_uint_eq(swap(root, 7, 1, 1), 1);
	read_map(wrong);
	assert_error(wrong, REMOTE_ERROR, REMOTE_ERROR_DENIED, "invalid user ID or password");
	read_map(guest);
	assert_error(guest, REMOTE_ERROR, REMOTE_ERROR_DENIED, "permission denied");
	read_map(nobody);
	assert_error(nobody, REMOTE_ERROR, REMOTE_ERROR_DENIED, "check the user");
	server_kill(server);
	read_map(root);
	assert_error(root, REMOTE_ERROR, REMOTE_ERROR_UNREACHABLE, server->url);
	server_run(server);
	ck_assert_uint_eq(swap(root, 7, 2, 2), 2);
}
END_TEST

START_TEST(tls_checks_both_sides)
{
	g_autoptr(Server) server = server_new(true);
	Settings config = {.cert_file = server->cert, .key_file = server->key};
	g_autoptr(Client) distrusting = client_new(server, config);
	g_autoptr(Client) unknown = client_new(server, (Settings){.ca_file = server->cert});

	config.ca_file = server->cert;

	g_autoptr(Client) client = client_new(server, config);

	ck_assert_uint_eq(swap(client, 7, 1, 1), 1);
	read_map(distrusting);
	assert_error(distrusting, REMOTE_ERROR, REMOTE_ERROR_UNREACHABLE, "SSL peer certificate");
	read_map(unknown);
	assert_error(unknown, REMOTE_ERROR, REMOTE_ERROR_UNREACHABLE, "their certificates");
}
END_TEST

/* ---- Kubernetes ---- */

START_TEST(a_config_map_keeps_its_other_entries_and_may_be_deleted)
{
	g_autoptr(Server) server = api_server_new();
	g_autoptr(Client) client = client_new(server, (Settings){0});

	g_free(ask_api_server(server, "POST", "\"data\":{\"note\":\"a \\\"text\\\"\"}"));
	ck_assert_uint_eq(swap(client, 7, 1, 1), 1);
	ck_assert_uint_eq(swap(client, 7, 2, 2), 2);

	g_autofree char *object = ask_api_server(server, "GET", NULL);

	ck_assert(strstr(object, "\"a \\\"text\\\"\"") != NULL &&
	          strstr(object, "\"blue\"") != NULL);
	g_free(ask_api_server(server, "DELETE", NULL));
	ck_assert_uint_eq(swap(client, 7, 3, 3), 0);
}
END_TEST

START_TEST(a_config_map_that_cannot_be_used_is_reported_and_not_overwritten)
{
	g_autoptr(Server) server = api_server_new();
	g_autoptr(Client) client = client_new(server, (Settings){0});

	g_free(ask_api_server(server, "POST", "\"binaryData\":{\"map\":\"anVuaw==\"}"));
	begin_swap(client, 7, 1, 1);
	read_map(client);
	assert_error(client, MAP_ERROR, MAP_ERROR_DAMAGED, "does not begin with VMQM");
	g_free(ask_api_server(server, "PUT", "\"data\":{\"map\":\"of the town\"}"));
	begin_swap(client, 7, 1, 1);
	read_map(client);
	assert_error(client, REMOTE_ERROR, REMOTE_ERROR_ANSWER, "set another config_map");
	g_free(ask_api_server(server, "PUT", "\"immutable\":true"));
	begin_swap(client, 7, 1, 1);
	run_jobs();
	assert_error(client, REMOTE_ERROR, REMOTE_ERROR_ANSWER, "which is not immutable");
}
END_TEST

START_TEST(the_token_is_read_again_and_refusals_name_the_remedy)
{
	g_autoptr(Server) server = api_server_new();
	g_autofree char *second = read_token(server, "token2");
	g_autofree char *wrong = g_strconcat(server->url, "/apis/none", NULL);
	g_autoptr(Client) client = client_new(server, (Settings){0});
	g_autoptr(Client) stranger = client_new(server, (Settings){.namespace = "default"});
	g_autoptr(Client) lost =
		client_new(server, (Settings){.endpoints = (const char *[]){wrong, NULL}});

	ck_assert_uint_eq(swap(client, 7, 1, 1), 1);
	read_map(stranger);
	assert_error(stranger, REMOTE_ERROR, REMOTE_ERROR_DENIED, "bind a Role");
	read_map(lost);
	ck_assert_ptr_nonnull(lost->error);
	set_token(server, "expired");
	read_map(client);
	assert_error(client, REMOTE_ERROR, REMOTE_ERROR_DENIED,
	             "Unauthorized; check that the pod's");
	set_token(server, "a\nX-Header: b");
	read_map(client);
	assert_error(client, REMOTE_ERROR, REMOTE_ERROR_DENIED,
	             "mounted:2: the file must have one");
	set_token(server, second);
	ck_assert_uint_eq(swap(client, 7, 2, 2), 2);
}
END_TEST

START_TEST(an_api_server_with_an_ipv6_address_gets_brackets)
{
	g_autofree char *v4 = kubernetes_make_url("192.0.2.1", NULL);
	g_autofree char *v6 = kubernetes_make_url("2001:db8::1", "6443");

	ck_assert_str_eq(v4, "https://192.0.2.1:443");
	ck_assert_str_eq(v6, "https://[2001:db8::1]:6443");
}
END_TEST

UNIT_MAIN("remote", only_the_next_version_of_the_same_cluster_is_stored,
          of_swaps_at_the_same_time_one_wins_and_all_learn_which,
          a_value_that_is_no_map_is_reported_and_not_overwritten,
          endpoints_that_fail_are_skipped_and_named,
          a_user_logs_in_again_when_the_token_is_void_and_a_wrong_one_is_told,
          tls_checks_both_sides, a_config_map_keeps_its_other_entries_and_may_be_deleted,
          a_config_map_that_cannot_be_used_is_reported_and_not_overwritten,
          the_token_is_read_again_and_refusals_name_the_remedy,
          an_api_server_with_an_ipv6_address_gets_brackets)
