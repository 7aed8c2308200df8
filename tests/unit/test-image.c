/* SPDX-License-Identifier: Apache-2.0 */
/* test-image.c - what the journal says after its records, in whatever order they may come */
#include "journal/image.h"
#include "journal/records.h"
#include "unit.h"

static Image *image;
static Buf    unit;

static void
put(Record record)
{
	if (buf_size(&unit) == 0)
		buf_append_u8(&unit, RECORD_VERSION);
	record_encode(&unit, &record);
}

static void
end_unit(void)
{
	ck_assert(image_apply(image, buf_bytes(&unit)));
	buf_free(&unit);
}

#define PUT(...) put((Record){__VA_ARGS__})
#define APPLY(...)                \
	do {                      \
		PUT(__VA_ARGS__); \
		end_unit();       \
	} while (0)

static void
setup(uint64_t flags)
{
	image = image_new();
	APPLY(RECORD_START, .flags = flags);
}

static void
put_message(uint64_t name, const char *payload)
{
	PUT(RECORD_MESSAGE, .message = name, .qos = 1, .stamp = name, .topic = vmq_bytes("t"),
	    .payload = vmq_bytes(payload));
}

static void
receive(uint64_t session, uint64_t name)
{
	put_message(name, "x");
	APPLY(RECORD_RECEIVER, .session = session, .message = name, .qos = 1);
}

static void
retain(uint64_t name, const char *payload, uint64_t flags)
{
	put_message(name, payload);
	APPLY(RECORD_RETAINED, .message = name, .flags = flags);
}

static void
begin_session(uint64_t addr, const char *client_id, uint64_t flags)
{
	APPLY(RECORD_SESSION, .session = addr, .client_id = vmq_bytes(client_id), .flags = flags);
}

/* What an image says about a session: "filters | packet identifiers in flight | waiting". */
static char *
describe(const char *client_id)
{
	ImageSession *session = g_hash_table_lookup(
		image->sessions, &(ImageSession){.client_id = (char *) client_id});
	GString *text = g_string_new(NULL);

	if (session == NULL)
		return g_string_free(text, FALSE);
	g_string_append_printf(text, "%u |",
	                       session->filters != NULL ? g_hash_table_size(session->filters) : 0);
	for (GList *link = session->in_flight.head; link != NULL; link = link->next) {
		const ImageDelivery *sent = link->data;

		g_string_append_printf(text, " %u%s", (unsigned) sent->key,
		                       sent->message != NULL ? "" : "r");
	}
	g_string_append(text, " |");
	for (GList *link = session->waiting.head; link != NULL; link = link->next)
		g_string_append_printf(text, " %u", (unsigned) ((ImageDelivery *) link->data)->key);
	return g_string_free(text, FALSE);
}

static void
check_session(const char *client_id, const char *expected)
{
	g_autofree char *found = describe(client_id);

	ck_assert_str_eq(found, expected);
}

static const char *
retained(void)
{
	static char         payload[8];
	const ImageMessage *message = g_hash_table_lookup(image->retained, "t");

	if (message == NULL)
		return NULL;

	Record record = image_read(message->record);

	memcpy(payload, record.payload.data, record.payload.size);
	payload[record.payload.size] = '\0';
	return payload;
}

START_TEST(every_field_of_a_record_is_read_as_it_was_written)
{
	Record written = {.type = RECORD_MESSAGE,
	                  .message = UINT64_MAX,
	                  .qos = 127,
	                  .flags = 128,
	                  .time_ms = 1,
	                  .topic = vmq_bytes("a/b"),
	                  .payload = vmq_bytes(""),
	                  .username = {0}};
	Record read;
	Buf    out = {0};

	record_encode(&out, &written);

	VmqBytes rest = buf_bytes(&out);

	ck_assert(record_decode(&rest, &read));
	ck_assert_uint_eq(rest.size, 0);
	ck_assert_uint_eq(read.message, UINT64_MAX);
	ck_assert_uint_eq(read.qos, 127);
	ck_assert_uint_eq(read.flags, 128);
	ck_assert_uint_eq(read.time_ms, 1);
	ck_assert_mem_eq(read.topic.data, "a/b", 3);
	ck_assert_ptr_nonnull(read.payload.data);
	ck_assert_uint_eq(read.payload.size, 0);
	ck_assert_ptr_null(read.username.data);
	for (size_t size = 0; size < buf_size(&out); size++) {
		rest = (VmqBytes){buf_bytes(&out).data, size};
		ck_assert(!record_decode(&rest, &read));
	}
	buf_free(&out);
}
END_TEST

START_TEST(a_unit_of_a_later_version_is_refused)
{
	setup(RECORD_FIRST);
	ck_assert(
		!image_apply(image, (VmqBytes){(const uint8_t[]){RECORD_VERSION_READ + 1, 0, 0, 0}, 4}));
	ck_assert(!image_apply(image, (VmqBytes){0}));
	image_free(image);
}
END_TEST

static void
refuse(Record record)
{
	put(record);
	ck_assert_msg(!image_apply(image, buf_bytes(&unit)), "a record of type %u", record.type);
	buf_free(&unit);
}

#define REFUSE(...) refuse((Record){__VA_ARGS__})

START_TEST(a_record_that_could_not_be_used_is_refused)
{
	static const uint8_t ids[8] = {1, 0, 0, 0, 2}, large[4] = {0, 0, 0, 0x10};
	g_autofree char     *text = g_strnfill(65536, 'x');
	VmqBytes             t = vmq_bytes("t"), long_text = vmq_bytes(text);

	setup(RECORD_FIRST);
	REFUSE(RECORD_SESSION, .session = 1);
	REFUSE(RECORD_SESSION, .client_id = t);
	REFUSE(RECORD_SESSION, .session = 1, .client_id = long_text);
	REFUSE(RECORD_SUBSCRIBE, .session = 1);
	REFUSE(RECORD_SUBSCRIBE, .session = 1, .filter = vmq_bytes("$share/"));
	REFUSE(RECORD_SUBSCRIBE, .session = 1, .filter = t, .id = 1 << 28);
	REFUSE(RECORD_PROGRESS, .session = 1);
	REFUSE(RECORD_MESSAGE, .message = 1);
	REFUSE(RECORD_MESSAGE, .message = 1, .topic = long_text);
	REFUSE(RECORD_MESSAGE, .message = 1, .topic = vmq_bytes("a/+"));
	REFUSE(RECORD_MESSAGE, .message = 1, .topic = t, .qos = 3);
	REFUSE(RECORD_MESSAGE, .message = 1, .topic = t, .properties = vmq_bytes("x"));
	REFUSE(RECORD_RECEIVER, .session = 1, .message = 1, .ids = {ids, 7});
	REFUSE(RECORD_RECEIVER, .session = 1, .message = 1, .ids = {large, 4});
	REFUSE(RECORD_RECEIVER, .session = 1, .message = 1, .ids = {ids, 8},
	       .flags = RECORD_SHARED);
	REFUSE(RECORD_INCOMING, .session = 1, .packet_id = 65536);
	APPLY(RECORD_RECEIVER, .session = 1, .message = 1, .ids = {ids, 8});
	APPLY(RECORD_MESSAGE, .message = 1, .topic = vmq_bytes("#of a plugin"));
	image_free(image);
}
END_TEST

START_TEST(a_message_is_waiting_then_sent_then_accepted_then_done)
{
	setup(RECORD_FIRST);
	begin_session(1, "c", 0);
	receive(1, 10);
	receive(1, 11);
	receive(1, 12);
	check_session("c", "0 | | 10 11 12");
	APPLY(RECORD_SENT, .session = 1, .message = 11, .packet_id = 5);
	APPLY(RECORD_SENT, .session = 1, .message = 10, .packet_id = 6);
	check_session("c", "0 | 5 6 | 12");
	APPLY(RECORD_ACCEPTED, .session = 1, .packet_id = 5);
	APPLY(RECORD_DROPPED, .session = 1, .message = 12);
	check_session("c", "0 | 5r 6 |");
	APPLY(RECORD_DONE, .session = 1, .packet_id = 5);
	APPLY(RECORD_DONE, .session = 1, .packet_id = 6);
	check_session("c", "0 | |");
	ck_assert_uint_eq(g_hash_table_size(image->messages), 0);
	image_free(image);
}
END_TEST

START_TEST(after_a_start_an_address_means_another_session)
{
	setup(RECORD_FIRST);
	begin_session(1, "a", 0);
	APPLY(RECORD_SUBSCRIBE, .session = 1, .filter = vmq_bytes("x"));
	receive(1, 10);
	begin_session(2, "b", 0);
	APPLY(RECORD_START, 0);
	begin_session(1, "b", 0);
	begin_session(2, "a", 0);
	receive(1, 11);
	receive(2, 12);
	check_session("a", "1 | | 10 12");
	check_session("b", "0 | | 11");
	APPLY(RECORD_SESSION_END, .session = 2);
	check_session("a", "");
	check_session("b", "0 | | 11");
	image_free(image);
}
END_TEST

START_TEST(a_message_for_a_member_that_has_gone_waits_for_another)
{
	for (uint64_t n_before = 0; n_before <= 2; n_before++) {
		setup(RECORD_FIRST);
		begin_session(1, "a", 0);
		for (uint64_t i = 0; i <= 2; i++) {
			if (i == n_before)
				APPLY(RECORD_SESSION_END, .session = 1);
			put_message(10 + i, "x");
			APPLY(RECORD_RECEIVER, .session = 1, .message = 10 + i,
			      .flags = RECORD_SHARED);
		}
		APPLY(RECORD_START, 0);
		ck_assert_uint_eq(image->ownerless.waiting.length, 3);
		APPLY(RECORD_DROPPED, .message = 10, .flags = RECORD_SHARED);
		APPLY(RECORD_START, 0);
		ck_assert_uint_eq(image->ownerless.waiting.length, 2);
		ck_assert_uint_eq(g_hash_table_size(image->messages), 2);
		image_free(image);
	}
}
END_TEST

/* The worker of its publisher did not know yet that the session had ended. */
START_TEST(nothing_is_left_of_a_message_that_came_too_late_for_a_session)
{
	setup(RECORD_FIRST);
	begin_session(1, "a", 0);
	receive(1, 10);
	APPLY(RECORD_SESSION_END, .session = 1);
	receive(1, 11);
	for (uint64_t name = 10; name <= 11; name++)
		APPLY(RECORD_DROPPED, .session = 1, .message = name);
	ck_assert_uint_eq(g_hash_table_size(image->by_addr), 0);
	ck_assert_uint_eq(g_hash_table_size(image->messages), 0);
	APPLY(RECORD_DROPPED, .message = 10, .flags = RECORD_SHARED);
	APPLY(RECORD_SESSION_END, .session = 0);
	ck_assert_uint_eq(g_hash_table_size(image->by_addr), 0);
	image_free(image);
}
END_TEST

static void
put_shared(RecordType type, const char *filter, uint64_t packet_id)
{
	PUT(type, .session = 1, .message = 10, .flags = RECORD_SHARED,
	    .filter = record_string(filter), .packet_id = packet_id);
}

static void
put_copy(uint64_t addr, const char *client_id)
{
	PUT(RECORD_SESSION, .session = addr, .client_id = vmq_bytes(client_id),
	    .flags = RECORD_COPY);
}

/* The groups have no names when their last members have left them. */
START_TEST(a_member_of_two_groups_gets_a_message_for_each)
{
	static const char *const groups[][2] = {{"$share/a/t", "$share/b/t"},
	                                        {NULL, "$share/b/t"},
	                                        {"$share/a/t", NULL},
	                                        {NULL, NULL}};

	for (unsigned i = 0; i < G_N_ELEMENTS(groups); i++) {
		setup(RECORD_FIRST);
		put_message(10, "x");
		for (unsigned n = 0; n <= i; n++) { /* rounds repeat them */
			put_copy(1, "c");
			put_shared(RECORD_RECEIVER, groups[n][0], 0);
			put_shared(RECORD_RECEIVER, groups[n][1], 0);
			end_unit();
			check_session("c", "0 | | 10 10");
		}
		put_shared(RECORD_SENT, NULL, 5);
		end_unit();
		check_session("c", "0 | 5 | 10");
		put_shared(RECORD_SENT, groups[i][1], 6);
		put_shared(RECORD_SENT, NULL, 7); /* there is no other one */
		end_unit();
		check_session("c", "0 | 5 6 |");
		image_free(image);
	}
}
END_TEST

/*
 * A message waits, and a new subscription gets it once more, because it is retained. A round may
 * write the session again before the message has reached it.
 */
START_TEST(a_message_that_is_sent_twice_is_known_twice)
{
	setup(RECORD_FIRST);
	begin_session(1, "c", 0);
	receive(1, 10);
	put_copy(1, "c");
	end_unit();
	receive(1, 10);
	check_session("c", "0 | | 10 10");
	APPLY(RECORD_SENT, .session = 1, .message = 10, .packet_id = 5);
	check_session("c", "0 | 5 | 10");
	put_copy(1, "c");
	for (unsigned i = 0; i < 2; i++) {
		PUT(RECORD_RECEIVER, .session = 1, .message = 10, .qos = 1);
		if (i == 0)
			PUT(RECORD_SENT, .session = 1, .message = 10, .packet_id = 5);
	}
	end_unit();
	check_session("c", "0 | 5 | 10");
	image_free(image);
}
END_TEST

START_TEST(the_latest_retained_message_counts_in_whatever_order_they_come)
{
	setup(RECORD_FIRST);
	retain(11, "new", 0);
	retain(10, "old", 0);
	ck_assert_str_eq(retained(), "new");
	retain(12, "", 0);
	retain(9, "old", 0);
	ck_assert_str_eq(retained(), "");
	ck_assert_uint_eq(g_hash_table_size(image->messages), 1);
	image_free(image);
}
END_TEST

static void
put_progress(const char *filter)
{
	APPLY(RECORD_PROGRESS, .session = 1, .filter = vmq_bytes(filter), .message = 30);
}

START_TEST(the_progress_of_a_subscription_ends_with_it_and_when_all_was_sent)
{
	const ImageSession *session;

	setup(RECORD_FIRST);
	begin_session(1, "c", 0);
	session = g_hash_table_lookup(image->sessions, &(ImageSession){.client_id = (char *) "c"});
	for (unsigned i = 0; i < 3; i++) {
		char filter[] = {(char) ('a' + i), '\0'};

		APPLY(RECORD_SUBSCRIBE, .session = 1, .filter = vmq_bytes(filter),
		      .flags = RECORD_SCAN);
		put_progress(filter);
	}
	ck_assert_uint_eq(image->newest, 30);
	APPLY(RECORD_SUBSCRIBE, .session = 1, .filter = vmq_bytes("a"), .flags = RECORD_SCAN);
	ck_assert_ptr_null(image_progress(session, "a"));
	APPLY(RECORD_UNSUBSCRIBE, .session = 1, .filter = vmq_bytes("b"));
	ck_assert_ptr_null(image_progress(session, "b"));
	ck_assert_ptr_nonnull(image_progress(session, "c"));
	APPLY(RECORD_SCANNED, .session = 1);
	ck_assert_ptr_null(image_progress(session, "c"));
	image_free(image);
}
END_TEST

/* What is written after ROUND, when everything older has been removed from the journal. */
static void
write_round(void)
{
	receive(1, 20); /* before the worker of the session repeats it */
	retain(8, "old", 0);
	PUT(RECORD_SESSION, .session = 1, .client_id = vmq_bytes("c"), .flags = RECORD_COPY);
	PUT(RECORD_SUBSCRIBE, .session = 1, .filter = vmq_bytes("x"));
	put_message(10, "x");
	PUT(RECORD_RECEIVER, .session = 1, .message = 10, .qos = 1);
	PUT(RECORD_SENT, .session = 1, .message = 10, .packet_id = 5);
	put_message(20, "x");
	APPLY(RECORD_RECEIVER, .session = 1, .message = 20, .qos = 1);
	retain(11, "new", RECORD_COPY);
}

START_TEST(a_round_says_everything_that_the_units_before_it_said)
{
	for (int has_older = 0; has_older <= 1; has_older++) {
		setup(has_older ? RECORD_FIRST : 0);
		if (has_older) {
			begin_session(1, "c", 0);
			APPLY(RECORD_SUBSCRIBE, .session = 1, .filter = vmq_bytes("x"));
			receive(1, 10);
			APPLY(RECORD_SENT, .session = 1, .message = 10, .packet_id = 5);
			retain(8, "old", 0);
			retain(11, "new", 0);
		}
		APPLY(RECORD_ROUND, .message = 15);
		write_round();
		APPLY(RECORD_ROUND_END, 0);
		check_session("c", "1 | 5 | 20");
		ck_assert_str_eq(retained(), "new");
		image_finish(image);
		ck_assert_uint_eq(g_hash_table_size(image->messages), 3);
		image_free(image);
	}
}
END_TEST

static void
add_size(const Record *record, void *data)
{
	Buf encoded = {0};

	record_encode(&encoded, record);
	*(uint64_t *) data += buf_size(&encoded);
	buf_free(&encoded);
}

START_TEST(the_size_of_a_round_can_be_measured_before_it_is_written)
{
	static const uint64_t flags[] = {0, RECORD_SINK};

	setup(RECORD_FIRST);
	for (unsigned session = 1; session <= 100; session++) {
		g_autofree char *name = g_strdup_printf("client-%u", session);

		begin_session(session, name, flags[session % 2]);
		APPLY(RECORD_SUBSCRIBE, .session = session, .filter = vmq_bytes(name));
		APPLY(RECORD_PROGRESS, .session = session, .filter = vmq_bytes(name), .message = 1);
		APPLY(RECORD_WILL, .session = session, .topic = vmq_bytes("will"));
		APPLY(RECORD_NOTE, .session = session, .payload = vmq_bytes("note"));
		APPLY(RECORD_INCOMING, .session = session, .packet_id = 1);
		for (unsigned i = 0; i < session; i++)
			receive(session, 1000 * session + i);
		APPLY(RECORD_SENT, .session = session, .message = 1000 * session, .packet_id = 5);
	}
	retain(1, "x", 0);

	uint64_t measured = records_measure(image, UINT32_MAX), size = 0;

	image_finish(image);
	records_foreach(image, add_size, &size);
	ck_assert_uint_ge(measured, size);
	ck_assert_uint_le(measured, size + size / 10);
	ck_assert_uint_eq(records_measure(image, UINT32_MAX), measured);
	ck_assert_uint_gt(records_measure(image, 0), measured + measured / 2);
	image_free(image);
}
END_TEST

START_TEST(the_content_of_a_message_may_follow_in_a_round_but_must_not_be_missing)
{
	for (int is_missing = 0; is_missing <= 1; is_missing++) {
		setup(0);
		APPLY(RECORD_ROUND, .message = 15);
		begin_session(1, "c", RECORD_COPY);
		APPLY(RECORD_RECEIVER, .session = 1, .message = 10);
		if (!is_missing) {
			put_message(10, "x");
			end_unit();
		}
		APPLY(RECORD_ROUND_END, 0);
		image_finish(image);
		check_session("c", is_missing ? "0 | |" : "0 | | 10");
		ck_assert_uint_eq(g_hash_table_size(image->messages), !is_missing);
		image_free(image);
	}
}
END_TEST

START_TEST(an_unfinished_round_loses_nothing)
{
	setup(RECORD_FIRST);
	begin_session(1, "c", 0);
	begin_session(2, "d", 0);
	receive(2, 10);
	retain(11, "x", 0);
	APPLY(RECORD_ROUND, .message = 15);
	begin_session(1, "c", RECORD_COPY);
	APPLY(RECORD_START, 0);
	check_session("c", "0 | |");
	check_session("d", "0 | | 10");
	ck_assert_str_eq(retained(), "x");
	image_free(image);
}
END_TEST

/* What the log has when the units before the round have been removed. */
START_TEST(a_round_may_go_on_after_a_start)
{
	image = image_new();
	APPLY(RECORD_ROUND, .message = 10);
	put_message(1, "copied");
	end_unit();
	put_message(11, "x");
	APPLY(RECORD_RECEIVER, .session = 7, .message = 11, .qos = 1, .flags = RECORD_SHARED,
	      .filter = vmq_bytes("$share/g/t"));
	APPLY(RECORD_START, 0);
	ck_assert_uint_eq(image->open_round, 10);
	begin_session(8, "a", 0);
	begin_session(8, "a", RECORD_COPY);
	APPLY(RECORD_RECEIVER, .session = 8, .message = 1, .qos = 1);
	APPLY(RECORD_RECEIVER, .session = 8, .message = 11, .qos = 1, .flags = RECORD_SHARED,
	      .filter = vmq_bytes("$share/g/t"));
	APPLY(RECORD_ROUND_END, 0);
	ck_assert_uint_eq(image->open_round, 0);
	image_finish(image);
	check_session("a", "0 | | 1 11");
	ck_assert_uint_eq(image->ownerless.waiting.length, 0);
	image_free(image);
}
END_TEST

/* A journal may begin within an older round than the last one, because its files are removed as a
 * whole. */
START_TEST(the_end_of_a_round_without_its_beginning_says_nothing)
{
	setup(0);
	begin_session(1, "old", 0);
	APPLY(RECORD_ROUND_END, 0);
	APPLY(RECORD_ROUND, .message = 15);
	put_message(10, "x");
	end_unit(); /* the contents of a long queue come in units of their own */
	begin_session(1, "c", RECORD_COPY);
	APPLY(RECORD_RECEIVER, .session = 1, .message = 10, .qos = 1);
	APPLY(RECORD_ROUND_END, 0);
	check_session("old", "");
	check_session("c", "0 | | 10");
	image_finish(image);
	check_session("c", "0 | | 10");
	image_free(image);
}
END_TEST

/* The record with which the round before began is missing, for example. */
START_TEST(an_unfinished_round_loses_nothing_although_units_are_missing)
{
	image = image_new();
	do {
		begin_session(1, "c", RECORD_COPY);
		begin_session(2, "d", RECORD_COPY);
		receive(2, 10);
		retain(11, "x", RECORD_COPY);
		APPLY(RECORD_ROUND_END, 0);
		receive(2, 12);
		APPLY(RECORD_ROUND, .message = 15);
		begin_session(1, "c", RECORD_COPY);
	} while (image_start_again(&image));
	ck_assert_uint_eq(image->open_round, 15);
	image_finish(image);
	check_session("c", "0 | |");
	check_session("d", "0 | | 10 12");
	ck_assert_str_eq(retained(), "x");
	image_free(image);
}
END_TEST

START_TEST(a_sink_is_not_a_client_of_the_same_name)
{
	ImageSession *sink;

	setup(RECORD_FIRST);
	begin_session(1, "a", 0);
	begin_session(2, "a", RECORD_SINK);
	receive(2, 10);
	APPLY(RECORD_NOTE, .session = 2, .payload = vmq_bytes("old"));
	APPLY(RECORD_NOTE, .session = 2, .payload = vmq_bytes("new"));
	APPLY(RECORD_START);
	image_finish(image);
	ck_assert_uint_eq(g_hash_table_size(image->sessions), 2);
	sink = g_hash_table_lookup(image->sessions,
	                           &(ImageSession){.client_id = (char *) "a", .is_sink = true});
	ck_assert_uint_eq(sink->waiting.length, 1);
	ck_assert_uint_eq(image_read(sink->note).payload.size, 3);
	ck_assert_mem_eq(image_read(sink->note).payload.data, "new", 3);
	image_free(image);
}
END_TEST

static ImageSession *
find_left(const char *client_id, const char *move)
{
	return g_hash_table_lookup(image->sessions, &(ImageSession){.client_id = (char *) client_id,
	                                                            .move = (char *) move});
}

START_TEST(a_session_that_has_left_is_not_the_one_with_which_its_client_returns)
{
	setup(RECORD_FIRST);
	begin_session(1, "a", 0);
	APPLY(RECORD_SUBSCRIBE, .session = 1, .filter = vmq_bytes("old"), .qos = 1);
	receive(1, 10);
	PUT(RECORD_SESSION, .session = 1, .client_id = vmq_bytes("a"), .listener = vmq_bytes("m"),
	    .flags = RECORD_LEFT);
	APPLY(RECORD_DROPPED, .session = 1, .message = 10);
	check_session("a", "");
	begin_session(2, "a", 0);
	receive(1, 11);
	receive(2, 12);
	check_session("a", "0 | | 12");
	ck_assert_uint_eq(find_left("a", "m")->waiting.length, 1);
	APPLY(RECORD_START);
	APPLY(RECORD_SESSION, .session = 7, .client_id = vmq_bytes("a"), .listener = vmq_bytes("m"),
	      .flags = RECORD_LEFT);
	ck_assert_uint_eq(g_hash_table_size(find_left("a", "m")->filters), 1);
	APPLY(RECORD_SESSION_END, .session = 7);
	ck_assert_ptr_null(find_left("a", "m"));
	check_session("a", "0 | | 12");
	image_free(image);
}
END_TEST

UNIT_MAIN("image", a_sink_is_not_a_client_of_the_same_name,
          a_session_that_has_left_is_not_the_one_with_which_its_client_returns,
          every_field_of_a_record_is_read_as_it_was_written, a_unit_of_a_later_version_is_refused,
          a_record_that_could_not_be_used_is_refused,
          a_message_is_waiting_then_sent_then_accepted_then_done,
          after_a_start_an_address_means_another_session,
          a_message_for_a_member_that_has_gone_waits_for_another,
          nothing_is_left_of_a_message_that_came_too_late_for_a_session,
          a_member_of_two_groups_gets_a_message_for_each,
          a_message_that_is_sent_twice_is_known_twice,
          the_latest_retained_message_counts_in_whatever_order_they_come,
          the_progress_of_a_subscription_ends_with_it_and_when_all_was_sent,
          a_round_says_everything_that_the_units_before_it_said,
          the_size_of_a_round_can_be_measured_before_it_is_written,
          the_content_of_a_message_may_follow_in_a_round_but_must_not_be_missing,
          an_unfinished_round_loses_nothing, a_round_may_go_on_after_a_start,
          the_end_of_a_round_without_its_beginning_says_nothing,
          an_unfinished_round_loses_nothing_although_units_are_missing)
