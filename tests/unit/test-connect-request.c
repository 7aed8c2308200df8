/* SPDX-License-Identifier: Apache-2.0 */
#include "core/common/core.h"
#include "core_fixture.h"
#include "net/connect_request.h"
#include "net/listener/mount.h"
#include "unit.h"

static ListenerOptions options = {
	.max_qos = 2, .allow_empty_client_id = true, .id_prefix = "auto-"};

static VmqReason reason;

static ConnectRequest *
read_connect(const MqttConnect *connect)
{
	return connect_request_new(connect, &options, NULL, &reason);
}

static MqttConnect
make(uint8_t level, const char *client_id)
{
	return (MqttConnect){.level = level, .client_id = vmq_bytes(client_id), .keep_alive_s = 60};
}

START_TEST(a_connect_request_is_a_copy_of_the_packet)
{
	char        id[] = "client", name[] = "alice", secret[] = "pass";
	MqttConnect connect = make(4, id);

	connect.has_username = connect.has_password = true;
	connect.username = vmq_bytes(name);
	connect.password = vmq_bytes(secret);

	g_autoptr(ConnectRequest) request = read_connect(&connect);

	memset(id, '?', strlen(id));
	memset(name, '?', strlen(name));
	memset(secret, '?', strlen(secret));
	ck_assert_int_eq(reason, VMQ_REASON_SUCCESS);
	ck_assert_str_eq(request->client_id, "client");
	ck_assert_str_eq(request->username, "alice");
	ck_assert_mem_eq(g_bytes_get_data(request->password, NULL), "pass", 4);
	ck_assert_uint_eq(request->keep_alive_s, 60);
	ck_assert(!request->has_assigned_id);
	ck_assert_ptr_null(request->will);
	connect_request_free(NULL);
}
END_TEST

START_TEST(an_empty_client_id_is_replaced_if_the_version_allows_it)
{
	static const struct {
		uint8_t level;
		bool    clean, expected;
	} cases[] = {{3, true, false},  {3, false, false}, {4, true, true},
	             {4, false, false}, {5, true, true},   {5, false, true}};

	for (unsigned i = 0; i < G_N_ELEMENTS(cases); i++) {
		MqttConnect connect = make(cases[i].level, "");

		connect.clean_start = cases[i].clean;

		g_autoptr(ConnectRequest) request = read_connect(&connect);
		g_autoptr(ConnectRequest) other = read_connect(&connect);

		ck_assert((request != NULL) == cases[i].expected);
		if (request == NULL) {
			ck_assert_int_eq(reason, VMQ_REASON_CLIENT_ID_NOT_VALID);
			continue;
		}
		ck_assert(request->has_assigned_id);
		ck_assert(g_str_has_prefix(request->client_id, "auto-"));
		ck_assert_uint_gt(strlen(request->client_id), 20);
		ck_assert_str_ne(request->client_id, other->client_id);
	}
}
END_TEST

START_TEST(client_ids_longer_than_mqtt_3_1_allows_are_accepted)
{
	static const char id[] = "a device with its serial number 0123456789";

	for (uint8_t level = 3; level <= 5; level++) {
		MqttConnect connect = make(level, id);
		g_autoptr(ConnectRequest) request = read_connect(&connect);

		ck_assert_ptr_nonnull(request);
		ck_assert_str_eq(request->client_id, id);
	}
}
END_TEST

START_TEST(the_default_session_expiry_depends_on_the_version)
{
	MqttConnect connect = make(4, "c");
	g_autoptr(ConnectRequest) kept = read_connect(&connect);

	ck_assert_uint_eq(kept->expiry_s, UINT32_MAX);
	connect.clean_start = true;
	g_autoptr(ConnectRequest) clean = read_connect(&connect);

	ck_assert_uint_eq(clean->expiry_s, 0);
	connect = make(5, "c");
	g_autoptr(ConnectRequest) none = read_connect(&connect);

	ck_assert_uint_eq(none->expiry_s, 0);
	ck_assert_uint_eq(none->receive_maximum, UINT16_MAX);
	ck_assert_uint_eq(none->max_packet_size, UINT32_MAX);
	ck_assert(none->wants_problem_info);
}
END_TEST

static void
start(bool retained_available)
{
	Limits limits = fixture_limits();

	limits.max_topic_levels = 4;
	limits.max_qos = 2;
	limits.retained_available = retained_available;
	core_start(1, &limits, 0);
}

static MqttConnect
make_with_will(const char *topic)
{
	MqttConnect connect = make(4, "c");

	connect.has_will = true;
	connect.will.topic = vmq_bytes(topic);
	connect.will.payload = vmq_bytes("gone");
	connect.will.qos = 1;
	connect.will.retain = true;
	return connect;
}

static void
expect_refusal(const char *topic, VmqReason expected)
{
	MqttConnect connect = make_with_will(topic);

	ck_assert_ptr_null(read_connect(&connect));
	ck_assert_int_eq(reason, expected);
}

START_TEST(a_will_is_stored_with_the_mount_point)
{
	MqttConnect connect = make_with_will("will");

	start(true);
	g_autoptr(ConnectRequest) request = read_connect(&connect);

	ck_assert_str_eq(request->will_topic, "will");
	ck_assert_uint_eq(request->will_qos, 1);
	ck_assert(request->will_retain);
	ck_assert_uint_eq(will_delay_s(request->will), 0);

	options.mount = "site/";
	g_autoptr(ConnectRequest) mounted = read_connect(&connect);

	ck_assert_str_eq(mounted->will_topic, "site/will");
	core_stop();
}
END_TEST

START_TEST(a_will_that_the_broker_does_not_support_is_refused)
{
	start(true);
	expect_refusal("will/+", VMQ_REASON_TOPIC_NAME_INVALID);
	expect_refusal("1/2/3/4/5", VMQ_REASON_TOPIC_NAME_INVALID);
	options.max_qos = 0;
	expect_refusal("will", VMQ_REASON_QOS_NOT_SUPPORTED);
	options.max_qos = 2;
	core_stop();
	start(false);
	expect_refusal("will", VMQ_REASON_RETAIN_NOT_SUPPORTED);
	core_stop();
}
END_TEST

START_TEST(a_listener_can_require_client_ids)
{
	MqttConnect connect = make(5, "");

	options.allow_empty_client_id = false;
	ck_assert_ptr_null(read_connect(&connect));
	ck_assert_int_eq(reason, VMQ_REASON_CLIENT_ID_NOT_VALID);
}
END_TEST

START_TEST(a_topic_outside_the_mount_point_has_no_name_inside)
{
	static const char *const topics[] = {"ann/door", "bob/door", "anna/door", "ann/", "an"};

	for (size_t i = 0; i < G_N_ELEMENTS(topics); i++) {
		VmqBytes topic = vmq_bytes(topics[i]);

		ck_assert_msg(mount_strip("ann/", &topic) == (i == 0), "%s", topics[i]);
	}
}
END_TEST

UNIT_MAIN("connect_request", a_connect_request_is_a_copy_of_the_packet,
          an_empty_client_id_is_replaced_if_the_version_allows_it,
          client_ids_longer_than_mqtt_3_1_allows_are_accepted,
          the_default_session_expiry_depends_on_the_version, a_will_is_stored_with_the_mount_point,
          a_will_that_the_broker_does_not_support_is_refused, a_listener_can_require_client_ids,
          a_topic_outside_the_mount_point_has_no_name_inside)
