/* SPDX-License-Identifier: Apache-2.0 */
/* paging.c - one page of a sorted list, chosen from items that come in any order */
#include "control/common/paging.h"

#include <string.h>

#define COUNT_DEFAULT 50
#define COUNT_MAX     500

/* Texts that only differ after so many bytes are in the order of their hashes. */
#define KEY_TEXT_BYTES 200

typedef struct {
	GByteArray *key;
	void       *item;
} Entry;

typedef enum { PAGING_KEY, PAGING_WANTED, PAGING_READ } PagingState;

struct Paging {
	PagingState state;
	GArray     *entries; /* in the order of the page */
	GByteArray *key;     /* of the next item */
	GByteArray *after;   /* empty: this is the first page */
	unsigned    count, n_read;
	bool        is_reversed;
	uint64_t    n_all, n_after;
};

static void
clear_entry(void *data)
{
	Entry *entry = data;

	g_byte_array_unref(entry->key);
	g_free(entry->item);
}

static void
add_byte(GByteArray *bytes, unsigned byte)
{
	g_byte_array_append(bytes, &(uint8_t){(uint8_t) byte}, 1);
}

static bool
read_key(GByteArray *key, const char *text)
{
	for (; g_ascii_isxdigit(text[0]) && g_ascii_isxdigit(text[1]); text += 2)
		add_byte(key, (unsigned) (g_ascii_xdigit_value(text[0]) * 16 +
		                          g_ascii_xdigit_value(text[1])));
	return *text == '\0';
}

Paging *
paging_new(const VmqRequest *request, VmqAnswer *answer)
{
	const char *count = vmq_request_get(request, "count");
	const char *after = vmq_request_get(request, "after");
	guint64     n = COUNT_DEFAULT;

	if (count != NULL && !g_ascii_string_to_unsigned(count, 10, 1, COUNT_MAX, &n, NULL)) {
		vmq_answer_error(answer, "count: \"%s\" is not a number from 1 to %d", count,
		                 COUNT_MAX);
		return NULL;
	}

	Paging *paging = g_new0(Paging, 1);

	paging->entries = g_array_new(FALSE, FALSE, sizeof(Entry));
	g_array_set_clear_func(paging->entries, clear_entry);
	paging->key = g_byte_array_new();
	paging->after = g_byte_array_new();
	paging->count = (unsigned) n;
	paging->is_reversed = vmq_request_get(request, "reverse") != NULL;
	if (after != NULL && !read_key(paging->after, after)) {
		vmq_answer_error(answer, "after: \"%s\" is not the key of a line", after);
		g_clear_pointer(&paging, paging_free);
	}
	return paging;
}

void
paging_free(Paging *paging)
{
	if (paging == NULL)
		return;
	g_array_unref(paging->entries);
	g_byte_array_unref(paging->key);
	g_byte_array_unref(paging->after);
	g_free(paging);
}

/* ---- keys ---- */

static void
add_big_endian(GByteArray *key, uint64_t number, unsigned size)
{
	uint64_t bytes = GUINT64_TO_BE(number);

	g_byte_array_append(key, (const uint8_t *) &bytes + sizeof(bytes) - size, size);
}

/* FNV-1a: all nodes need the same one, and two texts with one hash do no harm. */
static uint32_t
hash_text(VmqBytes text)
{
	uint32_t hash = 2166136261U;

	for (size_t i = 0; i < text.size; i++)
		hash = (hash ^ text.data[i]) * 16777619U;
	return hash;
}

/*
 * A run of digits begins with '0' and its length, so that shorter numbers come first. The field ends as
 * soon as it differs from `rival` in a way that puts the item behind that one. `rival` is the same field
 * of the last item of the page, or empty.
 */
static void
add_text(Paging *paging, VmqBytes text, VmqBytes rival)
{
	uint8_t  key[3 * KEY_TEXT_BYTES + 1];
	unsigned n = 0, length_at = 0, n_equal = 0;

	for (size_t i = 0; i < MIN(text.size, KEY_TEXT_BYTES); i++) {
		if (!g_ascii_isdigit(text.data[i])) {
			length_at = 0;
		} else if (length_at == 0) {
			key[n++] = '0';
			length_at = n;
			key[n++] = 1;
		} else {
			key[length_at]++;
		}
		key[n++] = g_ascii_isupper(text.data[i]) ? text.data[i] - 'A' + 'a' : text.data[i];
		/* Within a run of digits, its length can still change. */
		while (length_at == 0 && n_equal < MIN(n, rival.size) &&
		       key[n_equal] == rival.data[n_equal])
			n_equal++;
		if (length_at == 0 && n_equal < MIN(n, rival.size) &&
		    (key[n_equal] > rival.data[n_equal]) != paging->is_reversed) {
			g_byte_array_append(paging->key, key, n);
			return;
		}
	}
	key[n++] = 0;
	g_byte_array_append(paging->key, key, n);
	add_big_endian(paging->key, hash_text(text), sizeof(uint32_t));
}

void
paging_key_text(Paging *paging, VmqBytes text)
{
	add_text(paging, text, (VmqBytes){0});
}

void
paging_key_number(Paging *paging, uint64_t number)
{
	add_big_endian(paging->key, ~number, sizeof(number));
}

static bool
is_before(const Paging *paging, const GByteArray *one, const GByteArray *other)
{
	int order = memcmp(one->data, other->data, MIN(one->len, other->len));

	if (order == 0)
		order = (int) one->len - (int) other->len;
	return paging->is_reversed ? order > 0 : order < 0;
}

/* ---- items ---- */

static const Entry *
get_entry(const Paging *paging, unsigned i)
{
	return &g_array_index(paging->entries, Entry, i);
}

bool
paging_wants(Paging *paging)
{
	bool is_after = paging->after->len == 0 || is_before(paging, paging->after, paging->key);

	g_assert(paging->state == PAGING_KEY && paging->key->len > 0);
	paging->n_all++;
	paging->n_after += is_after;
	if (is_after && (paging->entries->len < paging->count ||
	                 is_before(paging, paging->key, get_entry(paging, paging->count - 1)->key)))
		paging->state = PAGING_WANTED;
	else
		g_byte_array_set_size(paging->key, 0);
	return paging->state == PAGING_WANTED;
}

bool
paging_wants_named(Paging *paging, VmqBytes name)
{
	const GByteArray *key = paging->key;

	if (paging->entries->len < paging->count) {
		paging_key_text(paging, name);
		return paging_wants(paging);
	}

	const GByteArray *last = get_entry(paging, paging->count - 1)->key;
	int               order = memcmp(key->data, last->data, MIN(key->len, last->len));

	if (order == 0 && key->len < last->len)
		add_text(paging, name, (VmqBytes){last->data + key->len, last->len - key->len});
	else if (order == 0 || (order < 0) != paging->is_reversed)
		paging_key_text(paging, name);
	return paging_wants(paging);
}

void
paging_add(Paging *paging, void *item)
{
	Entry    entry = {paging->key, item};
	unsigned low = 0, high = paging->entries->len;

	g_assert(paging->state == PAGING_WANTED);
	while (low < high) {
		unsigned middle = (low + high) / 2;

		if (is_before(paging, entry.key, get_entry(paging, middle)->key))
			high = middle;
		else
			low = middle + 1;
	}
	g_array_insert_val(paging->entries, low, entry);
	if (paging->entries->len > paging->count)
		g_array_set_size(paging->entries, paging->count);
	paging->key = g_byte_array_new();
	paging->state = PAGING_KEY;
}

void *
paging_next(Paging *paging)
{
	g_assert(paging->state != PAGING_WANTED);
	paging->state = PAGING_READ;
	if (paging->n_read == paging->entries->len)
		return NULL;
	return get_entry(paging, paging->n_read++)->item;
}

void
paging_put_key(const Paging *paging, VmqAnswer *answer)
{
	g_assert(paging->n_read > 0);

	const GByteArray *key = get_entry(paging, paging->n_read - 1)->key;
	g_autoptr(GString) text = g_string_new(NULL);

	for (unsigned i = 0; i < key->len; i++) {
		g_string_append_c(text, "0123456789abcdef"[key->data[i] >> 4]);
		g_string_append_c(text, "0123456789abcdef"[key->data[i] & 15]);
	}
	vmq_answer_text(answer, "key", text->str);
}

void
paging_put_total(const Paging *paging, VmqAnswer *answer)
{
	vmq_answer_line(answer, "page");
	vmq_answer_number(answer, "total", (int64_t) paging->n_all);
	vmq_answer_number(answer, "more", (int64_t) (paging->n_after - paging->entries->len));
}

bool
paging_matches(const char *text, const char *part)
{
	return part == NULL || (text != NULL && strcasestr(text, part) != NULL);
}
