/* SPDX-License-Identifier: Apache-2.0 */
/* users.c - the routes for the users of EMQX's built-in database, and for their rules */
#include "users.h"

#include "rules.h"
#include "strict.h"

#include <internal/emqx_users.h>
#include <vibemq/hash.h>
#include <vibemq/log.h>

/* PUT has the name in its path, and takes all members but the first. */
static const Member user_members[] = {{"user_id", IS_STRING, true},
                                      {"password", IS_STRING, true},
                                      {"is_superuser", IS_BOOLEAN, false},
                                      {0}};

/* The users that a command has listed. */
typedef struct {
	GString *json;  /* of those on the page */
	guint64  count; /* of all pages */
} UserPage;

static void
free_page(void *page)
{
	g_string_free(((UserPage *) page)->json, TRUE);
	g_free(page);
}

static bool
is_superuser(const Call *call, JsonObject *user)
{
	g_auto(GStrv) needed = g_strsplit(call->settings->superuser_roles, ",", -1);
	g_auto(GStrv) roles = g_strsplit(line_text(user, "roles"), ",", -1);

	for (char **role = needed; *role != NULL; role++)
		if (!g_strv_contains((const char *const *) roles, *role))
			return false;
	return needed[0] != NULL;
}

static void
on_user(Call *call, JsonObject *line)
{
	UserPage *page = call->state;

	if (line_is(line, "page"))
		page->count = (guint64) line_number(line, "total");
	if (!line_is(line, "user"))
		return;
	g_string_append_printf(page->json, "%s{\"user_id\":", page->json->len > 0 ? "," : "");
	strict_quote(page->json, line_text(line, "user"));
	g_string_append_printf(page->json, ",\"is_superuser\":%s}",
	                       is_superuser(call, line) ? "true" : "false");
}

static void
collect_users(Call *call, CallFunc on_done)
{
	call->state = g_memdup2(&(UserPage){.json = g_string_new(NULL)}, sizeof(UserPage));
	call->free_state = free_page;
	call_run_for_users(call, on_user, on_done);
}

static void
answer_page(Call *call)
{
	const UserPage *page = call->state;

	call_answer_page(call, page->json->str, page->count);
}

static void
answer_user(Call *call)
{
	const UserPage *page = call->state;

	if (page->json->len == 0)
		call_fail(call, FAIL_NOT_FOUND, "there is no such user");
	else
		call_answer(call, call->name != NULL ? "200 OK" : "201 Created", page->json->str);
}

static void
begin_for_user(Call *call, const char *command, const char *user)
{
	call_begin(call, command);
	call_add(call, "user", user);
}

static void
begin_with_roles(Call *call, const char *command, const char *user)
{
	g_autofree char *role = rules_name_role(user);

	begin_for_user(call, command, user);
	call_add(call, "role", role);
	call_add(call, "default_roles", call->settings->default_roles);
}

void
users_list(Call *call)
{
	call_begin(call, EMQX_USER_LIST);
	call_add_number(call, "skip", (call->query.page - 1) * call->query.limit);
	call_add_number(call, "count", call->query.limit);
	collect_users(call, answer_page);
}

void
users_get(Call *call)
{
	begin_for_user(call, EMQX_USER_LIST, call->name);
	collect_users(call, answer_user);
}

static void
store_user(Call *call, JsonObject *body)
{
	const char *roles = call->settings->superuser_roles;
	bool        promotes = line_switch(body, "is_superuser");

	if (promotes && *roles == '\0') {
		call_fail(call, FAIL_BAD_REQUEST,
		          "is_superuser: this needs the option emqx_api.superuser_roles");
		return;
	}
	if (json_object_has_member(body, "is_superuser"))
		call_add(call, promotes ? "grant" : "revoke", roles);
	call_add(call, "password", json_object_get_string_member(body, "password"));
	collect_users(call, answer_user);
}

void
users_post(Call *call)
{
	JsonObject *body = call_check_body(call, user_members);

	if (body == NULL)
		return;
	begin_with_roles(call, EMQX_USER_ADD, json_object_get_string_member(body, "user_id"));
	store_user(call, body);
}

void
users_put(Call *call)
{
	JsonObject *body = call_check_body(call, user_members + 1);

	if (body == NULL)
		return;
	begin_for_user(call, EMQX_USER_PASSWD, call->name);
	store_user(call, body);
}

void
users_delete(Call *call)
{
	begin_with_roles(call, EMQX_USER_REMOVE, call->name);
	call_add(call, "tls_names", call->settings->has_tls_names ? "true" : NULL);
	call_run_for_users(call, NULL, call_answer_empty);
}

/* ---- rules ---- */

static void
on_role(Call *call, JsonObject *line)
{
	if (line_is(line, "role"))
		call->state = rules_describe(call->name, line_text(line, "publish"),
		                             line_text(line, "subscribe"), line_text(line, "deny"));
}

static void
answer_rules(Call *call)
{
	if (call->state == NULL)
		call_fail(call, FAIL_NOT_FOUND, "this user has no rules");
	else
		call_answer(call, "200 OK", call->state);
}

void
users_get_rules(Call *call)
{
	begin_with_roles(call, EMQX_ROLE_GET, call->name);
	call->free_state = g_free;
	call_run_for_users(call, on_role, answer_rules);
}

static void
run_rules(Call *call, const Rules *rules, bool only_checks, CallFunc on_done)
{
	call->error_prefix = g_strdup_printf("rules of \"%.200s\": ", rules->user);
	if (call->settings->is_all_mounted) {
		call_fail(call, FAIL_BAD_REQUEST,
		          "rules do not work with a mount point, and every listener has one: "
		          "use `vibemqctl role set NAME --publish FILTER --subscribe FILTER`; see "
		          "vibemq-emqx-api(7)");
		return;
	}
	begin_with_roles(call, EMQX_ROLE_SET, rules->user);
	call_add(call, "publish", rules->publish->str);
	call_add(call, "subscribe", rules->subscribe->str);
	call_add(call, "deny", rules->deny->str);
	call_add(call, "tls_names", call->settings->has_tls_names ? "true" : NULL);
	call_add(call, "create", call->name == NULL ? "true" : NULL); /* a POST */
	call_add(call, "check", only_checks ? "true" : NULL);
	call_run_for_users(call, NULL, on_done);
}

/*
 * The lists of a POST. All of them are checked before the first one is stored. Both steps go in rounds,
 * with a subcall for each list, so that the lists of a round share one write to the disk.
 */
#define LISTS_PER_ROUND 64

typedef enum { BATCH_CHECKS, BATCH_STORES, BATCH_HAS_ENDED } BatchStep;

typedef struct {
	Call       *call;
	BatchStep   step;
	GPtrArray  *lists;    /* of Rules */
	GPtrArray  *subcalls; /* of this round */
	unsigned    n_begun;  /* in this step */
	unsigned    n_running, n_stored;
	CallFailure failure;
	char       *why; /* NULL: nothing has failed */
} Batch;

static void
log_unfinished(const Batch *batch, const char *why)
{
	g_autofree char *escaped = server_escape_for_log(why);

	vmq_warn("http",
	         "%s: only %u of %u lists of rules are known to be stored, so the other users may "
	         "keep their former rights; set their rules with PUT. The reason: %s",
	         batch->call->who, batch->n_stored, batch->lists->len, escaped);
}

static void
free_batch(void *data)
{
	Batch *batch = data;

	if (batch->step != BATCH_HAS_ENDED)
		log_unfinished(batch, "the broker stops");
	g_ptr_array_unref(batch->subcalls);
	g_ptr_array_unref(batch->lists);
	g_free(batch->why);
	g_free(batch);
}

static void
end_batch(Batch *batch)
{
	batch->step = BATCH_HAS_ENDED;
	if (batch->why == NULL) {
		call_answer_empty(batch->call);
		return;
	}
	if (batch->n_stored > 0 || exchange_has_lost_client(batch->call->exchange))
		log_unfinished(batch, batch->why);
	call_refuse(batch->call, batch->failure, batch->why);
}

static void run_round(Batch *batch);

static void
count_down(Batch *batch)
{
	if (--batch->n_running == 0)
		run_round(batch);
}

static void
on_list_done(Call *subcall)
{
	Batch *batch = subcall->state;

	batch->n_stored += batch->step == BATCH_STORES;
	count_down(batch);
}

/* The answer has the first failure, unless a later one ends the batch. */
static void
on_list_failed(Call *subcall, CallFailure failure, const char *why)
{
	Batch *batch = subcall->state;

	if (batch->why == NULL || (failure == FAIL_UNAVAILABLE && batch->failure != failure)) {
		g_free(batch->why);
		batch->why = g_strdup(why);
		batch->failure = failure;
	}
	count_down(batch);
}

/* After the checks, a failure that concerns only one user must not leave the others unlimited. */
static void
run_round(Batch *batch)
{
	g_ptr_array_set_size(batch->subcalls, 0);
	if (batch->step == BATCH_CHECKS && batch->why == NULL &&
	    batch->n_begun == batch->lists->len) {
		batch->step = BATCH_STORES;
		batch->n_begun = 0;
	}
	if (batch->n_begun == batch->lists->len ||
	    (batch->why != NULL &&
	     (batch->step == BATCH_CHECKS || batch->failure == FAIL_UNAVAILABLE))) {
		end_batch(batch);
		return;
	}
	batch->n_running = 1; /* for this function, because a subcall may fail at once */
	while (batch->subcalls->len < LISTS_PER_ROUND && batch->n_begun < batch->lists->len) {
		Call *subcall = call_new_subcall(batch->call, on_list_failed);

		subcall->state = batch;
		g_ptr_array_add(batch->subcalls, subcall);
		batch->n_running++;
		run_rules(subcall, batch->lists->pdata[batch->n_begun++],
		          batch->step == BATCH_CHECKS, on_list_done);
	}
	count_down(batch);
}

static bool
read_batch(JsonNode *body, GPtrArray *lists, char **why)
{
	g_autoptr(GHashTable) users = g_hash_table_new(vmq_str_hash, g_str_equal);

	if (!JSON_NODE_HOLDS_ARRAY(body))
		return input_fail(why, "the body must be an array, with an object for each user");
	for (unsigned i = 0; i < json_array_get_length(json_node_get_array(body)); i++) {
		Rules *rules =
			rules_read(json_array_get_element(json_node_get_array(body), i), why);

		if (rules == NULL)
			return false;
		g_ptr_array_add(lists, rules);
		if (!g_hash_table_add(users, rules->user))
			return input_fail(why, "the user \"%.200s\" comes twice", rules->user);
	}
	return true;
}

void
users_post_rules(Call *call)
{
	g_autofree char *why = NULL;
	g_autoptr(GPtrArray) lists = g_ptr_array_new_with_free_func(rules_free);

	if (!read_batch(call->body, lists, &why)) {
		call_fail(call, FAIL_BAD_REQUEST, why);
		return;
	}
	call->state = g_memdup2(&(Batch){.call = call,
	                                 .step = lists->len > 1 ? BATCH_CHECKS : BATCH_STORES,
	                                 .lists = g_ptr_array_ref(lists),
	                                 .subcalls = g_ptr_array_new_with_free_func(call_free)},
	                        sizeof(Batch));
	call->free_state = free_batch;
	g_clear_pointer(&call->body, json_node_unref);
	exchange_outlive_client(call->exchange);
	run_round(call->state);
}

void
users_put_rules(Call *call)
{
	g_autofree char *why = NULL;
	g_autoptr(Rules) rules = rules_read(call->body, &why);

	if (rules == NULL) {
		call_fail(call, FAIL_BAD_REQUEST, why);
	} else if (!g_str_equal(rules->user, call->name)) {
		call_fail(call, FAIL_BAD_REQUEST, "username: this must be the name in the path");
	} else {
		run_rules(call, rules, false, call_answer_empty);
	}
}

void
users_delete_rules(Call *call)
{
	begin_with_roles(call, EMQX_ROLE_REMOVE, call->name);
	call_run_for_users(call, NULL, call_answer_empty);
}
