/* SPDX-License-Identifier: Apache-2.0 */
/* events.c - publishes that clients have connected and disconnected */
#include "session/events.h"

#include "session/session_priv.h"

#include "base/clock.h"
#include "base/container.h"
#include "core/publish.h"
#include "journal/journal.h"
#include "route/choice.h"

/* A longer level is cut, so that the topic stays valid. The payload has the whole identifier. */
#define MAX_LEVEL_BYTES 16384

/* Text of one length: the number has more bits than many readers of JSON keep. */
#define STAMP_MEMBER ",\"stamp\":\"%020" G_GUINT64_FORMAT "\""

static atomic_bool is_on;

void
events_set_on(bool on)
{
	is_on = on;
}

bool
events_are_on(void)
{
	return is_on;
}

/* ---- topics ---- */

/* Receivers may close their connection for control characters and noncharacters (MQTT 5.0, 1.5.4). */
static bool
needs_escape(gunichar c)
{
	return c == '/' || c == '+' || c == '#' || c == '%' || g_unichar_iscntrl(c) ||
	       (c >= 0xFDD0 && c <= 0xFDEF) || (c & 0xFFFE) == 0xFFFE;
}

static void
append_level(GString *topic, const char *text)
{
	g_autofree char *valid = g_utf8_make_valid(text, -1);
	size_t           end = topic->len + MAX_LEVEL_BYTES;

	for (const char *at = valid; *at != '\0' && topic->len < end;) {
		bool is_escaped = needs_escape(g_utf8_get_char(at));

		for (const char *next = g_utf8_next_char(at); at < next; at++)
			if (is_escaped)
				g_string_append_printf(topic, "%%%02X", (unsigned) (uint8_t) *at);
			else
				g_string_append_c(topic, *at);
	}
}

static char *
make_topic(const char *client_id)
{
	g_autoptr(GString) topic = g_string_new(VMQ_CLIENT_EVENTS);

	append_level(topic, core.node_id != NULL ? core.node_id : g_get_host_name());
	g_string_append(topic, "/clients/");
	append_level(topic, client_id);
	return g_strdup(topic->str);
}

/* As with a will, nobody can send it again. So a full disk lowers its QoS, and does not refuse it. */
static void
publish_event(const Announcement *announcement, const char *event, const char *payload)
{
	g_autofree char *topic = g_strconcat(announcement->topic, "/", event, NULL);
	VmqDraft         draft = {.topic = vmq_bytes(topic),
	                          .payload = vmq_bytes(payload),
	                          .expiry_s = VMQ_NO_EXPIRY,
	                          .qos = 1,
	                          .publisher.slot = announcement->sender};

	if (vmq_topic_is_client_event(draft.topic) && draft.topic.size <= UINT16_MAX)
		publish_will(&draft, 0, false);
}

/* ---- the beginning of a connection ---- */

static void
publish_connected(Announcement *announcement)
{
	g_autofree char *payload = g_steal_pointer(&announcement->connected);

	journal_wait_stop(&announcement->wait);
	if (payload != NULL)
		publish_event(announcement, "connected", payload);
}

static void
on_safe(JournalWait *wait)
{
	Announcement *announcement = container_of(wait, Announcement, wait);

	if (journal_is_safe(announcement->unit) || journal_is_full())
		publish_connected(announcement);
}

static Announcement *
add_announcement(Session *session)
{
	Announcement *announcement = g_new0(Announcement, 1);
	uint32_t      hash = choice_hash(vmq_bytes(session->owner.client_id));

	g_assert(session->rare->announcement == NULL);
	announcement->sender = (uint16_t) (hash % VMQ_MAX_SENDER + 1);
	announcement->wait.on_safe = on_safe;
	session_change_rare(session)->announcement = announcement;
	return announcement;
}

/*
 * In a cluster, the stamp is noted under a name that no client has. Other nodes get such notes before
 * this node answers their claims, so their next connection of the client has a higher stamp.
 */
static VmqStamp
make_stamp(const Session *session)
{
	if (core.node_id == NULL)
		return clock_stamp_new();
	presence_note(presence_name(INSIDE_MOUNT, "", core.node_id, session->unheard));
	return session->unheard;
}

void
events_begin(Session *session, const char *of_both, const char *of_connected)
{
	events_end_restored(session);

	Announcement    *announcement = add_announcement(session);
	uint64_t         stamp = 2 * make_stamp(session);
	int64_t          now_ms = clock_wall_ms();
	g_autofree char *both =
		g_strdup_printf("%s,\"connected_at\":%" G_GINT64_FORMAT, of_both, now_ms);

	announcement->topic = make_topic(session->owner.client_id);
	announcement->members = g_strdup_printf("%s" STAMP_MEMBER, both, stamp + 1);
	announcement->connected =
		g_strdup_printf("{\"ts\":%" G_GINT64_FORMAT "%s" STAMP_MEMBER "%s}", now_ms, both,
	                        stamp, of_connected);
	if (session->will == NULL) /* else it goes where the will has gone */
		session_place_will(session);
	if (!journal_is_open() || session->rare->late_will != NULL) {
		publish_connected(announcement);
		return;
	}
	session_write_state(session);
	announcement->unit = journal_unit();
	journal_wait(&announcement->wait);
	on_safe(&announcement->wait);
}

/* ---- its end ---- */

void
events_note_takeover(Session *session, bool is_clean_start)
{
	if (session->rare->announcement != NULL)
		session->rare->announcement->is_discarded = is_clean_start;
}

Announcement *
events_take(Session *session)
{
	if (session->rare->announcement == NULL)
		return NULL;
	return g_steal_pointer(&session_change_rare(session)->announcement);
}

void
events_end(Announcement *announcement, const char *reason, const char *properties)
{
	int64_t          now_ms = clock_wall_ms();
	g_autofree char *payload = g_strdup_printf(
		"{\"ts\":%" G_GINT64_FORMAT "%s,\"disconnected_at\":%" G_GINT64_FORMAT
		",\"reason\":\"%s\",\"disconn_props\":%s}",
		now_ms, announcement->members, now_ms,
		announcement->is_discarded ? "discarded" : reason,
		properties != NULL ? properties : "{\"User-Property\":{}}");

	publish_connected(announcement);
	publish_event(announcement, "disconnected", payload);
	events_free(announcement);
}

void
events_free(Announcement *announcement)
{
	if (announcement == NULL)
		return;
	journal_wait_stop(&announcement->wait);
	g_free(announcement->topic);
	g_free(announcement->members);
	g_free(announcement->connected);
	g_free(announcement);
}

/* ---- the journal ---- */

void
events_restore(Session *session, const Record *record)
{
	if (record->topic.size == 0 || record->payload.size == 0)
		return;

	Announcement *announcement = add_announcement(session);

	announcement->topic = record_dup(record->topic);
	announcement->members = record_dup(record->payload);
}

void
events_end_restored(Session *session)
{
	Announcement *announcement = events_take(session);

	if (announcement == NULL)
		return;
	session_write_state(session);
	events_end(announcement, "node_down", NULL);
}
