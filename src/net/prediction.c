/* SPDX-License-Identifier: Apache-2.0 */
/* prediction.c - what the broker would answer to a client's PUBLISH or SUBSCRIBE */
#include "net/prediction.h"

#include "base/container.h"
#include "core/common/hooks.h"
#include "core/memory/closed.h"
#include "core/memory/memory.h"
#include "core/plugins/access.h"
#include "core/plugins/tap.h"
#include "net/conn_filters.h"
#include "net/listener/admission.h"
#include "net/listener/bans.h"
#include "net/listener/mount.h"
#include "net/listener/recent.h"
#include "net/prefixes.h"
#include "session/delayed/prefix.h"

#include <internal/login_prediction.h>
#include <internal/service_name.h>

/* The bytes of the shortest PUBLISH of MQTT 5, without those of its topic. */
#define PUBLISH_LEAST_BYTES 5

typedef struct {
	VmqAccessKind  kind;
	const char    *topic;   /* NULL: only the login is in question */
	const Session *session; /* NULL: there is none */
	const char    *client_id, *user;
} Question;

/* Returns both texts as one interned text. Either may be NULL. */
static const char *
join(const char *texts, const char *more)
{
	if (texts == NULL || more == NULL || strstr(texts, more) != NULL)
		return texts != NULL ? texts : g_intern_string(more);

	g_autofree char *both = g_strconcat(texts, "; ", more, NULL);

	return g_intern_string(both);
}

static void
add_unchecked(Prediction *prediction, const char *what)
{
	prediction->unchecked = join(prediction->unchecked, what);
}

/* ---- plugins ---- */

/* `hook` is an offset in VmqHooks. Returns NULL if no plugin has it. */
static const char *
name_plugin(size_t hook, const char *effect)
{
	const char      *name = hooks_find_foreign(hook);
	g_autofree char *text =
		name != NULL ? g_strdup_printf("the plugin %s may %s", name, effect) : NULL;

	return g_intern_string(text);
}

#define NAME_PLUGIN(hook_, effect_) name_plugin(offsetof(VmqHooks, hook_), effect_)

const char *
prediction_name_hooks(VmqAccessKind kind)
{
	if (kind == VMQ_ACCESS_SUBSCRIBE)
		return NAME_PLUGIN(on_subscribe, "refuse the subscription");
	return join(NAME_PLUGIN(on_publish, "refuse or change the message"),
	            NAME_PLUGIN(on_rewrite, "change the message"));
}

const char *
prediction_name_shortage(void)
{
	if (journal_is_full())
		return "the disk is full, so QoS 1 and 2 may be refused";
	if (closed_has_any)
		return "memory is short, so messages for offline clients may be refused";
	return NULL;
}

/* ---- one connection ---- */

/* Like conn_predict_filter(). The checks are those of conn_publish.c and session/receive.c. */
static const char *
check_topic(const Conn *conn, const char *given, char **topic)
{
	const char *asked = delayed_skip_prefix(given);

	*topic = g_strconcat(conn->mount != NULL ? conn->mount : "", asked, NULL);
	if (strlen(given) + PUBLISH_LEAST_BYTES > conn->max_packet_in)
		return "the topic does not fit into limits.max_packet_size";
	if (delayed_has_prefix(vmq_bytes(asked)))
		return DELAYED_MALFORMED;
	if (!vmq_topic_is_valid(vmq_bytes(*topic)))
		return "the topic is too long with its mount point";
	if (topic_is_receipt(vmq_bytes(asked)))
		return "only the broker publishes below $receipts";
	if (topic_is_sys(vmq_bytes(*topic)) ||
	    (conn->mount != NULL && prefixes_imitate_event(vmq_bytes(asked))))
		return "only the broker publishes below $SYS";
	if (tap_owns(vmq_bytes(*topic)))
		return VMQ_TAP_PREFIX " is reserved for the queues of exports";
	if (conn_find_control(vmq_bytes(asked), false, &(MqttProperties){0}) != NULL)
		return "the topic has a control character (limits.allow_control_characters)";
	if (conn_has_too_many_levels(vmq_bytes(asked)))
		return "the topic has more levels than limits.max_topic_levels";
	return NULL;
}

bool
prediction_fits(const VmqClient *client, const char *topic)
{
	const Conn *conn = container_of((VmqClient *) client, Conn, client);
	VmqBytes    seen = vmq_bytes(topic);

	mount_strip(conn->mount, &seen);
	return seen.size + PUBLISH_LEAST_BYTES <= conn->max_packet_size;
}

/* The limits and rights that depend on the QoS and on RETAIN, without the rights service. */
static const char *
check_rights(const Conn *conn, VmqAccess access)
{
	if (access.qos > conn->max_qos)
		return conn->max_qos == 0 ? "max_qos is 0" : "max_qos is 1";
	if (access.retain && !conn->may_retain)
		return "limits.retained_available is off";
	access = rights_strip_group(access);
	if (hooks_authorize(&access) != VMQ_DENY)
		return NULL;
	return access.why != NULL ? access.why : "a plugin denies it";
}

/* Tries each QoS, and for a message also with RETAIN. `topic` has the mount point. */
static Prediction
predict_rights(const Conn *conn, VmqAccessKind kind, const char *topic)
{
	/* The index is a set in which QoS n is the bit 1 << n. */
	static const char *const lists[] = {NULL, "0", "1", "0,1", "2", "0,2", "1,2", "0,1,2"};
	const unsigned           all_levels = 7;

	const char *restriction = NULL, *of_service = NULL;
	unsigned    refused = 0, unasked = 0; /* a bit for each try */
	bool        is_absent = conn->session == NULL, has_yes = false;

	for (unsigned i = 0; i < (kind == VMQ_ACCESS_PUBLISH ? 6 : 3); i++) {
		/* A subscription with too high a QoS is granted with a lower one. */
		unsigned    qos = kind == VMQ_ACCESS_PUBLISH ? i % 3 : MIN(i, conn->max_qos);
		VmqAccess   access = {.kind = kind,
		                      .client = &conn->client,
		                      .topic = topic,
		                      .qos = (uint8_t) qos,
		                      .retain = i >= 3,
		                      .is_question = true,
		                      .is_review = is_absent,
		                      .is_absent = is_absent};
		const char *why = check_rights(conn, access);
		VmqRuling   ruling =
                        why != NULL ? VMQ_RULING_DENY
				      : inquiry_peek(is_absent ? NULL : conn->rare->inquiry, &access);

		if (why == NULL && ruling == VMQ_RULING_DENY)
			why = of_service = access.why;
		if (why != NULL)
			refused |= 1u << i;
		else if (ruling != VMQ_RULING_ALLOW)
			unasked |= 1u << i;
		else
			has_yes = true;
		restriction = restriction != NULL ? restriction : why;
	}
	/* The service is hardly ever asked about all six, so its answers count for the others. */
	if ((refused & all_levels) == all_levels || (of_service != NULL && !has_yes))
		return (Prediction){.refusal = of_service != NULL ? of_service : restriction,
		                    .unasked_qos = lists[unasked & all_levels]};
	return (Prediction){.restriction = restriction,
	                    .refused_qos = lists[refused & all_levels],
	                    .unasked_qos = lists[unasked & all_levels],
	                    .needs_service = !has_yes};
}

static Prediction
predict_packet(const Conn *conn, const Question *question)
{
	g_autofree char *topic = NULL;
	bool             is_publish = question->kind == VMQ_ACCESS_PUBLISH;
	const char      *refusal = is_publish ? check_topic(conn, question->topic, &topic)
	                                      : conn_predict_filter(conn, question->topic, &topic);

	if (refusal != NULL)
		return (Prediction){.refusal = refusal};

	Prediction result = predict_rights(conn, question->kind, topic);

	if (result.refusal == NULL && !is_publish && question->session != NULL &&
	    !session_has_room_for_filter(question->session, topic))
		return (Prediction){.refusal = "it may have no further subscription: see "
		                               "limits.max_subscriptions, limits.memory_limit and "
		                               "the free space of the disk"};
	if (conn->session == NULL)
		add_unchecked(
			&result,
			NAME_PLUGIN(on_authorize, "decide otherwise when the client is connected"));
	if (result.refusal != NULL)
		return result;
	if (is_publish ? !conn_is_export(conn) : !client_is_inside(&conn->client))
		add_unchecked(&result, prediction_name_hooks(question->kind));
	if (is_publish)
		add_unchecked(&result, prediction_name_shortage());
	return result;
}

/* ---- clients that are not connected ---- */

static _Atomic(VmqLoginPredictor) login_predictor;

void
vmq_login_predictor_set(VmqLoginPredictor predictor)
{
	login_predictor = predictor;
}

static LoginPrediction
ask_plugins(VmqClient client, const RightsListener *listener)
{
	VmqLoginPredictor predict = login_predictor;
	LoginPrediction   login = predict != NULL ? predict(&client) : (LoginPrediction){0};
	const char       *plugin = join(NAME_PLUGIN(on_connect, "decide on its login"),
	                                NAME_PLUGIN(on_claim, "decide on its login"));

	if (plugin != NULL)
		return (LoginPrediction){LOGIN_UNKNOWN, plugin};
	if (listener->identifies && client.username == NULL && login.outcome == LOGIN_ADMITTED)
		return (LoginPrediction){LOGIN_NEEDS_PROOF,
		                         "its listener takes user names from TLS"};
	if (!listener->identifies || client.username == NULL || login.outcome != LOGIN_REFUSED)
		return login;
	client.is_certified = true;
	login = predict(&client);
	if (login.outcome != LOGIN_ADMITTED)
		return login;
	return (LoginPrediction){LOGIN_NEEDS_PROOF, "its user is not listed, so it needs a "
	                                            "certificate or key for that name"};
}

/* The checks are those of authenticate.c. */
static LoginPrediction
predict_login(const VmqClient *client, const RightsListener *listener)
{
	const char      *user = client->username;
	g_autofree char *mount = listener->mounts_user ? mount_for_claim(listener->mount, user)
	                                               : g_strdup(listener->mount);
	const char      *why = bans_check(client, client->mount != NULL ? client->mount : mount);
	uint32_t         most = core_limits()->max_name_size;

	if (most != 0 && MAX(strlen(client->id), user != NULL ? strlen(user) : 0) > most)
		why = "its name is longer than limits.max_name_size";
	else if (user == NULL && (!listener->allows_anonymous || listener->uses_name_as_id))
		why = "no user name, and its listener needs one";
	else if (listener->mounts_user && mount_for_user("/", user) == NULL)
		why = "the mount_point of its listener needs a user name that is one topic level";
	return why != NULL ? (LoginPrediction){LOGIN_REFUSED, why} : ask_plugins(*client, listener);
}

/* The checks are those of admission.c. The client may still get in, because connections end. */
static const char *
name_connection_limit(const RightsListener *listener)
{
	uint32_t most = core_limits()->max_connections;

	if ((most != 0 && admission_count() >= most) || listeners_is_full(listener->address))
		return "whether it can connect, as max_connections is reached now";
	return memory_is_short() ? "whether it can connect, as memory is short" : NULL;
}

/* Returns the address of the session's last connection, or NULL if that is not remembered. */
static const char *
find_last_address(const Session *session)
{
	SessionOwner owner = session_inspect(session).owner;
	g_autoptr(GPtrArray) ends = g_ptr_array_new();

	recent_collect(owner.client_id, ends);
	for (guint i = 0; i < ends->len; i++) {
		const RecentEnd *end = ends->pdata[i];

		if (end->lasted_ms >= 0 && g_strcmp0(end->mount, owner.mount) == 0)
			return end->address;
	}
	return NULL;
}

/* Sets *login, too. The connection exists only here, and has what connect.c would give it. */
static Prediction
predict_at(const Question *question, const RightsListener *listener, LoginPrediction *login)
{
	const Limits *limits = core_limits();
	const char   *mount =
                question->session != NULL ? session_inspect(question->session).owner.mount : NULL;
	const char *address =
		question->session != NULL ? find_last_address(question->session) : NULL;
	bool is_renamed = listener->uses_name_as_id && question->user != NULL;
	Conn conn = {.client = {.id = is_renamed ? question->user : question->client_id,
	                        .username = question->user,
	                        .address = address != NULL ? address : "-",
	                        .listener = listener->address,
	                        .mount = mount},
	             .max_packet_in = limits->max_packet_size,
	             .max_qos = MIN(listener->max_qos, limits->max_qos),
	             .may_retain = limits->retained_available,
	             .may_use_wildcards = limits->wildcard_available,
	             .may_share = limits->shared_available};
	bool is_inside = client_is_inside(&conn.client);

	conn.mount = is_inside ? NULL : mount;
	*login = is_inside ? (LoginPrediction){0} : predict_login(&conn.client, listener);

	Prediction result =
		question->topic != NULL ? predict_packet(&conn, question) : (Prediction){0};

	if (login->outcome == LOGIN_UNKNOWN && result.refusal == NULL)
		add_unchecked(&result, login->why);
	if (!is_inside && result.refusal == NULL && login->outcome != LOGIN_REFUSED) {
		add_unchecked(&result, name_connection_limit(listener));
		result.may_be_banned = address == NULL && bans_have_addresses();
	}
	result.may_be_mounted = question->session == NULL && listener->mount != NULL &&
	                        login->outcome != LOGIN_REFUSED;
	if (result.may_be_mounted)
		add_unchecked(&result, "the mount point that a listener adds to its topics");
	return result;
}

/* Adds the result at another listener. The packet counts as refused only if both refuse it. */
static void
merge(Prediction *all, Prediction one)
{
	if ((all->refusal == NULL) != (one.refusal == NULL) ||
	    all->refused_qos != one.refused_qos || all->unasked_qos != one.unasked_qos)
		add_unchecked(all, "which listener it uses, as their rights or limits differ");
	add_unchecked(all, one.unchecked);
	all->refusal = one.refusal != NULL ? all->refusal : NULL;
	all->needs_service |= one.needs_service;
	all->may_be_mounted |= one.may_be_mounted;
	all->may_be_banned |= one.may_be_banned;
}

/* `address` is that of the only listener to try, or NULL. */
static Prediction
predict_absent(const Question *question, const char *address)
{
	/* A stand-in has no listeners, and plugins are not asked about clients inside the broker. */
	static const RightsListener any = {.allows_anonymous = true, .max_qos = 2},
				    inside = {.address = CLIENT_INSIDE, .max_qos = 2};

	const RightsListener *listener = access_get_listener(0);
	Prediction            result = {0};
	LoginPrediction       best = {LOGIN_REFUSED, NULL}, login;
	bool                  is_first = true, is_inside = g_strcmp0(address, CLIENT_INSIDE) == 0;

	if (is_inside || listener == NULL) {
		result = predict_at(question, is_inside ? &inside : &any, &login);
		add_unchecked(&result,
		              is_inside ? NULL : "this process does not know the listeners");
		return result;
	}
	if (access_count_listeners(address).own == NULL)
		address = NULL;
	for (unsigned i = 0; (listener = access_get_listener(i)) != NULL; i++) {
		if (address != NULL && !g_str_equal(address, listener->address))
			continue;

		Prediction one = predict_at(question, listener, &login);

		/* If all listeners refuse the login, the first one gives the answer. */
		if (login.outcome == LOGIN_REFUSED && !is_first)
			continue;
		if (best.outcome == LOGIN_REFUSED)
			result = one;
		else
			merge(&result, one);
		if (login.outcome <= best.outcome)
			best = login;
		is_first = false;
	}
	if (best.outcome == LOGIN_REFUSED)
		result.login_refusal = best.why;
	/* The client of a session has proved its name before. */
	if (best.outcome == LOGIN_NEEDS_PROOF && question->session == NULL &&
	    result.refusal == NULL)
		add_unchecked(&result, best.why);
	return result;
}

Prediction
prediction_for_session(const Session *session, VmqAccessKind kind, const char *topic)
{
	SessionInfo info = session_inspect(session);
	Question    question = {kind, topic, session, info.owner.client_id, info.owner.username};

	if (info.client != NULL)
		return predict_packet(container_of((VmqClient *) info.client, Conn, client),
		                      &question);
	return predict_absent(&question, session_kind_rules[info.kind].has_user ? info.listener
	                                                                        : CLIENT_INSIDE);
}

Prediction
prediction_for_names(const char *client_id, const char *user, VmqAccessKind kind, const char *topic)
{
	return predict_absent(&(Question){kind, topic, NULL, client_id, user}, NULL);
}
