/* SPDX-License-Identifier: Apache-2.0 */
/* censor.c - hides the words that the answer of a target repeats of what it was sent */
#include "common/censor.h"

#include <string.h>

#define SHORT_WORD 3

static const char usual_words[] =
	" a access allowed already an and are as at authentication authorization available bad be "
	"because beyond body boolean bucket by can canceling cannot check closed code column "
	"conflict "
	"connect connection constraint content could data database denied detail device disk does "
	"dropped due duplicate empty entity error exceeded exception execute exist exists expected "
	"extend failed failure field file float for forbidden foreign format found from full "
	"gateway "
	"got has have in input insert integer internal invalid is it json key large left limit "
	"line "
	"lock long many maximum measurement memory message method missing must name new no not "
	"null "
	"number of on only or organization out parse partial partition password permission points "
	"policy protocol quota range rate read refused relation request requests required "
	"retention "
	"row schema series server service should signature size space statement status string such "
	"syntax table tag the time timeout timestamp to token too transaction type unable "
	"unauthorized unavailable unique unknown unprocessable update user valid value violates "
	"was "
	"with write ";

typedef struct {
	const char *text;
	size_t      size;
	bool        follows; /* it was sent behind the word before it */
	bool        is_hidden;
} Word;

static bool
is_of_word(char byte)
{
	return g_ascii_isalnum(byte) || (byte & 0x80) != 0;
}

/* Reads `mark` and so many hexadecimal digits, or nothing; -1: they are not there. */
static int
take_hex(VmqBytes text, size_t *at, char mark, unsigned n_digits)
{
	int number = 0;

	if (*at + n_digits >= text.size || text.data[*at] != (uint8_t) mark)
		return -1;
	for (unsigned i = 1; i <= n_digits; i++) {
		if (!g_ascii_isxdigit(text.data[*at + i]))
			return -1;
		number = number * 16 + g_ascii_xdigit_value((char) text.data[*at + i]);
	}
	*at += 1 + n_digits;
	return number != 0 ? number : ' ';
}

/* JSON within JSON has several backslashes. Half a surrogate pair stands for nothing. */
static GString *
unescape(VmqBytes text)
{
	GString *out = g_string_sized_new(text.size);
	bool     is_escaped = false;

	for (size_t at = 0; at < text.size; is_escaped = text.data[at - 1] == '\\') {
		int byte = take_hex(text, &at, is_escaped ? 'x' : '%', 2);
		int wide = byte < 0 && is_escaped ? take_hex(text, &at, 'u', 4) : -1;

		if (byte >= 0)
			g_string_append_c(out, (char) byte);
		else if (wide >= 0)
			g_string_append_unichar(
				out, g_unichar_validate((gunichar) wide) ? (gunichar) wide : ' ');
		else if (text.data[at++] != '\\')
			g_string_append_c(out,
			                  is_escaped && strchr("nrt", text.data[at - 1]) != NULL
			                          ? ' '
			                          : (char) text.data[at - 1]);
	}
	for (size_t at = 0; at + 4 <= out->len; at++) /* nor does what needs a pair */
		if ((uint8_t) out->str[at] >= 0xf0 && g_utf8_validate(out->str + at, 4, NULL))
			memset(out->str + at, ' ', 4);
	return out;
}

/* Finds the word behind `word`. */
static bool
next_word(const GString *text, Word *word)
{
	const char *end = text->str + text->len, *at = word->text + word->size;

	while (at < end && !is_of_word(*at))
		at++;
	*word = (Word){.text = at};
	while (at + word->size < end && is_of_word(at[word->size]))
		word->size++;
	return word->size > 0;
}

static GString *
append_word(GString *out, const Word *word)
{
	for (size_t i = 0; i < word->size; i++)
		g_string_append_c(out, g_ascii_tolower(word->text[i]));
	return g_string_append_c(out, ' ');
}

void
censor_collect(GString *sent, VmqBytes text, size_t least)
{
	g_autoptr(GString) plain = unescape(text);

	for (Word word = {.text = plain->str}; next_word(plain, &word);)
		if (word.size >= least)
			append_word(sent, &word);
}

static bool
is_quote(char byte)
{
	return byte == '"' || byte == '\'' || byte == '`';
}

/* A long word also counts as a part of another, because answers are cut. */
static void
judge(const GString *sent, const GString *answer, const Word *before, Word *word)
{
	g_autoptr(GString) key = append_word(g_string_new(" "), word);
	bool   is_usual = strstr(usual_words, key->str) != NULL;
	size_t skip = !is_usual && word->size > SHORT_WORD;

	if (memmem(sent->str, sent->len, key->str + skip, key->len - 2 * skip) == NULL)
		return;
	word->is_hidden = !is_usual ||
	                  (word->text > answer->str && is_quote(word->text[-1]) &&
	                   is_quote(word->text[word->size]) && word->text[word->size + 1] != ':');
	if (before == NULL)
		return;
	append_word(append_word(g_string_truncate(key, 1), before), word);
	word->follows = memmem(sent->str, sent->len, key->str, key->len - skip) != NULL;
	word->is_hidden |= word->follows && before->is_hidden;
}

char *
censor_apply(const GString *sent, const char *answer)
{
	g_autoptr(GString) plain = unescape(vmq_bytes(answer));
	g_autofree Word *words = g_new(Word, plain->len / 2 + 1);
	GString         *out = g_string_new(plain->str);
	size_t           n = 0;

	for (Word word = {.text = plain->str}; next_word(plain, &word); words[n++] = word)
		judge(sent, plain, n > 0 ? &words[n - 1] : NULL, &word);
	while (n-- > 0) {
		gssize at = words[n].text - plain->str;

		if (!words[n].is_hidden)
			continue;
		if (words[n].follows)
			words[n - 1].is_hidden = true;
		g_string_insert_c(g_string_erase(out, at, (gssize) words[n].size), at, '*');
	}
	return g_string_free(out, false);
}
