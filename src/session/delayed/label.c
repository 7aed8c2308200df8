/* SPDX-License-Identifier: Apache-2.0 */
/* label.c - a delayed message as it is stored */
#include "session/delayed/label.h"

#include "mqtt/packet.h"
#include "mqtt/property.h"
#include "session/delayed/tokens.h"

#define TIME_DIGITS  12
#define LABEL_DIGITS 34
#define LOGIN_DIGITS 4

enum { FLAG_RETAIN = 1, FLAG_LONGEST_EXPIRY = 2, FLAG_CLIENT = 4, FLAG_OWN_GRANTS = 8 };

void
delayed_print_id(DelayedId id, char text[DELAYED_ID_DIGITS + 1])
{
	g_snprintf(text, DELAYED_ID_DIGITS + 1,
	           "%012" G_GINT64_MODIFIER "x%012" G_GINT64_MODIFIER "x", (guint64) id.due_ms,
	           (guint64) id.serial);
}

/* Returns -1 if one of the characters is no hexadecimal digit. */
static int64_t
read_hex(const uint8_t *digits, size_t n)
{
	int64_t number = 0;

	for (size_t i = 0; i < n; i++) {
		if (!g_ascii_isxdigit(digits[i]))
			return -1;
		number = number << 4 | g_ascii_xdigit_value((char) digits[i]);
	}
	return number;
}

bool
delayed_parse_id(VmqBytes text, DelayedId *id)
{
	if (text.size != DELAYED_ID_DIGITS)
		return false;
	*id = (DelayedId){read_hex(text.data, TIME_DIGITS),
	                  read_hex(text.data + TIME_DIGITS, DELAYED_ID_DIGITS - TIME_DIGITS)};
	return id->due_ms >= 0 && id->serial >= 0;
}

/* The journal takes only valid properties, but a name from a certificate or a plugin may be any bytes. */
static char *
make_string(const char *text)
{
	char       *valid = g_utf8_make_valid(text != NULL ? text : "", -1);
	const char *end;

	g_utf8_validate_len(valid, MIN(strlen(valid), MQTT_MAX_STRING), &end);
	valid[end - valid] = '\0';
	return valid;
}

static void
append_pair(Buf *properties, const char *first, const char *second)
{
	g_autofree char *name = make_string(first), *value = make_string(second);

	mqtt_property_append_user(properties, vmq_bytes(name), vmq_bytes(value));
}

bool
delayed_needs_right(const VmqDraft *draft)
{
	return draft->client != NULL && !client_is_inside(draft->client) &&
	       !vmq_addr_is_none(draft->publisher);
}

VmqMsg *
delayed_pack(const VmqDraft *draft, DelayedId id, const char *operator_name)
{
	static const VmqClient nobody;

	const VmqClient *client = draft->client != NULL ? draft->client : &nobody;
	char             label[LABEL_DIGITS + LOGIN_DIGITS + 1];
	Buf              properties = {0};
	VmqMsg          *stored = NULL;
	unsigned         flags = (draft->retain ? FLAG_RETAIN : 0) |
	                 (draft_has_longest_expiry(draft) ? FLAG_LONGEST_EXPIRY : 0) |
	                 (draft->client != NULL ? FLAG_CLIENT : 0) |
	                 (client_has_own_grants(client) ? FLAG_OWN_GRANTS : 0);

	delayed_print_id(id, label);
	g_snprintf(label + DELAYED_ID_DIGITS, sizeof(label) - DELAYED_ID_DIGITS, "%x%x%08x",
	           draft->qos & 3u, flags, draft->expiry_s);
	if (delayed_needs_right(draft))
		g_snprintf(label + LABEL_DIGITS, LOGIN_DIGITS + 1, "%04x", client->checked_by);
	append_pair(&properties, label, operator_name);
	append_pair(&properties, client->id, client->username);
	append_pair(&properties, client->listener, client->address);
	append_pair(&properties, client->mount, delayed_find_token_key(operator_name));
	buf_append_bytes(&properties, draft->properties);
	if (sizeof(VmqMsg) + draft->topic.size + buf_size(&properties) + draft->payload.size <
	    MQTT_MAX_REMAINING)
		stored = vmq_msg_new(&(VmqDraft){draft->topic, draft->payload,
		                                 buf_bytes(&properties), VMQ_NO_EXPIRY, .qos = 1});
	buf_free(&properties);
	return stored;
}

bool
delayed_unpack(const VmqMsg *stored, Delayed *delayed)
{
	VmqBytes     rest = msg_properties(stored);
	MqttProperty pairs[4];
	DelayedId    id;

	*delayed = (Delayed){
		.draft = {msg_topic(stored), msg_payload(stored), .expiry_s = VMQ_NO_EXPIRY}};
	for (unsigned i = 0; i < G_N_ELEMENTS(pairs); i++)
		if (!mqtt_property_next(&rest, &pairs[i]) || pairs[i].id != MQTT_PROP_USER)
			return false;
	if (pairs[0].name.size < LABEL_DIGITS ||
	    !delayed_parse_id((VmqBytes){pairs[0].name.data, DELAYED_ID_DIGITS}, &id))
		return false;

	const uint8_t *terms = pairs[0].name.data + DELAYED_ID_DIGITS;
	int64_t        qos = read_hex(terms, 1), flags = read_hex(terms + 1, 1);
	int64_t        expiry_s = read_hex(terms + 2, 8);
	bool           needs_right = pairs[0].name.size >= LABEL_DIGITS + LOGIN_DIGITS;
	int64_t        checked_by =
                needs_right ? read_hex(pairs[0].name.data + LABEL_DIGITS, LOGIN_DIGITS) : 0;

	if (qos < 0 || qos > 2 || flags < 0 || expiry_s < 0 || checked_by < 0)
		return false;
	*delayed = (Delayed){.id = id,
	                     .draft = {msg_topic(stored), msg_payload(stored), rest,
	                               (uint32_t) expiry_s, (uint8_t) qos, flags & FLAG_RETAIN,
	                               .has_longest_expiry = (flags & FLAG_LONGEST_EXPIRY) != 0},
	                     .operator_name = pairs[0].value,
	                     .client_id = pairs[1].name,
	                     .username = pairs[1].value,
	                     .listener = pairs[2].name,
	                     .address = pairs[2].value,
	                     .mount = pairs[3].name,
	                     .token_key = pairs[3].value,
	                     .has_client = flags & FLAG_CLIENT,
	                     .had_own_grants = flags & FLAG_OWN_GRANTS,
	                     .needs_right = needs_right,
	                     .checked_by = (uint16_t) checked_by};
	return true;
}
