/* SPDX-License-Identifier: Apache-2.0 */
/* overlaps.c - which filters of a bridge match the same topics at the other broker */
#include "setup/overlaps.h"

#include "mqtt/property.h"
#include "mqtt/topic.h"

#define AT(overlaps_, i_) (&g_array_index(overlaps_, Overlap, i_))

static VmqBytes
get_filter(const Overlap *overlap)
{
	return vmq_bytes(overlap->topic->filters[SIDE_REMOTE]);
}

/* Both are elements of one array. */
static bool
is_better(const Overlap *one, const Overlap *other)
{
	return one->topic->qos != other->topic->qos ? one->topic->qos > other->topic->qos
	                                            : one < other;
}

/* `rest` begins behind a level. */
static bool
may_end(const char *rest)
{
	return *rest == '\0' || g_str_equal(rest, "/#");
}

bool
overlaps_share_topic(const char *one, const char *other)
{
	if ((*one == '$' && strchr("+#", *other) != NULL) ||
	    (*other == '$' && strchr("+#", *one) != NULL)) /* [MQTT-4.7.2-1] */
		return false;
	while (*one != '#' && *other != '#') {
		size_t n_one = strcspn(one, "/"), n_other = strcspn(other, "/");

		if (*one != '+' && *other != '+' &&
		    (n_one != n_other || memcmp(one, other, n_one) != 0))
			return false;
		if (one[n_one] == '\0' || other[n_other] == '\0')
			return may_end(one + n_one) && may_end(other + n_other);
		one += n_one + 1;
		other += n_other + 1;
	}
	return true;
}

/* Of two filters that match the same topics, the better one covers the other. */
static bool
covers(const Overlap *outer, const Overlap *inner)
{
	return outer != inner && outer->topic->qos >= inner->topic->qos &&
	       mqtt_filter_contains(get_filter(outer), get_filter(inner)) &&
	       (is_better(outer, inner) ||
	        !mqtt_filter_contains(get_filter(inner), get_filter(outer)));
}

/* Calls `func` for each filter with wildcards, and each other one. Equal topics are one subscription anyway. */
static void
each_pair(GArray *overlaps, void (*func)(GArray *overlaps, guint wide, guint other))
{
	for (guint i = 0; i < overlaps->len; i++) {
		if (!mqtt_filter_has_wildcard(get_filter(AT(overlaps, i))))
			continue;
		for (guint k = 0; k < overlaps->len; k++)
			if (k != i)
				func(overlaps, i, k);
	}
}

static void
find_cover(GArray *overlaps, guint wide, guint other)
{
	if (covers(AT(overlaps, wide), AT(overlaps, other)))
		AT(overlaps, other)->cover = (int) wide;
}

static void
find_overlap(GArray *overlaps, guint wide, guint other)
{
	Overlap *one = AT(overlaps, wide), *two = AT(overlaps, other);

	if (one->cover >= 0 || two->cover >= 0 ||
	    !overlaps_share_topic(one->topic->filters[SIDE_REMOTE],
	                          two->topic->filters[SIDE_REMOTE]))
		return;
	one->label = two->label = FIRST_LABEL;
}

GArray *
overlaps_find(const GPtrArray *topics)
{
	GArray *overlaps = g_array_new(FALSE, FALSE, sizeof(Overlap));
	g_autoptr(GChecksum) sum = g_checksum_new(G_CHECKSUM_SHA256);

	for (guint i = 0; i < topics->len; i++) {
		const Topic *topic = topics->pdata[i];
		const char  *filter = topic->filters[SIDE_REMOTE];

		if (!topic->is_from[SIDE_REMOTE])
			continue;
		g_array_append_vals(overlaps, &(Overlap){topic, .cover = -1}, 1);
		g_checksum_update(sum, (const guchar *) filter, (gssize) strlen(filter) + 1);
		g_checksum_update(sum, &topic->qos, 1);
	}
	each_pair(overlaps, find_cover);
	each_pair(overlaps, find_overlap);

	/* An identifier has 28 bits. The checksum fills 27 of them, and the index is added. */
	g_autofree char *digits = g_strndup(g_checksum_get_string(sum), 7);
	uint32_t         base = (uint32_t) g_ascii_strtoull(digits, NULL, 16) / 2;

	for (guint i = 0; i < overlaps->len; i++) {
		Overlap *overlap = AT(overlaps, i);

		while (overlap->cover >= 0 && AT(overlaps, overlap->cover)->cover >= 0)
			overlap->cover = AT(overlaps, overlap->cover)->cover;
		if (overlap->label != 0)
			overlap->label += base + i;
	}
	return overlaps;
}

uint32_t
overlaps_read_label(const GArray *overlaps, const Message *message, bool *may_be_outdone)
{
	VmqBytes       rest = message->properties;
	uint32_t       label = 0;
	const Overlap *own = NULL;
	int            other_qos = -1;

	for (MqttProperty property; mqtt_property_next(&rest, &property);)
		if (property.id == MQTT_PROP_SUBSCRIPTION_ID)
			label = label == 0 ? property.number : 1;
	for (guint i = 0; label >= FIRST_LABEL && i < overlaps->len; i++) {
		const Overlap *overlap = AT(overlaps, i);

		if (overlap->label == 0 ||
		    !mqtt_filter_matches(get_filter(overlap), message->topic))
			continue;
		if (overlap->label == label)
			own = overlap;
		else
			other_qos = MAX(other_qos, overlap->topic->qos);
	}
	if (own == NULL || other_qos < 0)
		return 0;
	*may_be_outdone = message->qos == own->topic->qos && other_qos > message->qos;
	return label;
}
