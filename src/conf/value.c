/* SPDX-License-Identifier: Apache-2.0 */
/* value.c - parses and writes the values of options */
#include "conf/value.h"

#include <string.h>

typedef struct {
	const char *name; /* or several, with spaces between them */
	int64_t     factor;
} Unit;

/* From large to small: value_format() uses the first unit that divides the value. */
static const Unit durations[] = {
	{"d", 86400000}, {"h", 3600000}, {"m", 60000}, {"s", 1000}, {"ms", 1},
};

/* "M" is missing, because it may be a month. */
static const Unit duration_words[] = {
	{"w week weeks", 604800000},
	{"d D day days", 86400000},
	{"h H hr hrs hour hours", 3600000},
	{"m min mins minute minutes", 60000},
	{"s S sec secs second seconds", 1000},
	{"ms msec millisecond milliseconds", 1},
	{NULL},
};

static const Unit sizes[] = {{"GiB", INT64_C(1) << 30}, {"MiB", 1 << 20}, {"KiB", 1 << 10}};

/* "K", "KB", "M" and "mb" are missing: for some programs they are powers of 1,024. */
static const Unit size_words[] = {
	{"TiB Ti TIB tib", INT64_C(1) << 40},
	{"TB", INT64_C(1000000000000)},
	{"GiB Gi GIB gib", INT64_C(1) << 30},
	{"GB", 1000000000},
	{"MiB Mi MIB mib", 1 << 20},
	{"MB", 1000000},
	{"KiB Ki KIB kib kiB", 1 << 10},
	{"kB", 1000},
	{"B byte bytes", 1},
	{NULL},
};

#define MAX_DECIMALS 6

/* 1.5 is {1, 5, 10}. */
typedef struct {
	int64_t whole, fraction, scale;
} Number;

static bool
parse_bool(const char *text, int64_t *value)
{
	static const char *const yes[] = {"true", "yes", "on", NULL};
	static const char *const no[] = {"false", "no", "off", NULL};

	g_autofree char *lower = g_ascii_strdown(text, -1);

	*value = g_strv_contains(yes, lower);
	return *value || g_strv_contains(no, lower);
}

/* These move *at behind what they have read. An underscore may stand between digits: 100_000. */
static bool
read_digits(const char **at, int64_t *value)
{
	if (!g_ascii_isdigit(**at))
		return false;
	for (*value = 0; g_ascii_isdigit(**at); (*at)++) {
		if (__builtin_mul_overflow(*value, 10, value) ||
		    __builtin_add_overflow(*value, **at - '0', value))
			return false;
		*at += (*at)[1] == '_' && g_ascii_isdigit((*at)[2]);
	}
	return *value < INT64_MAX;
}

static bool
read_number(const char **at, Number *number)
{
	*number = (Number){.scale = 1};
	if (!read_digits(at, &number->whole))
		return false;
	if (**at != '.')
		return true;

	size_t n = strspn(++*at, G_CSET_DIGITS);

	/* In many countries 1.500 is 1500. */
	if (n == 0 || n > MAX_DECIMALS || (n == 3 && number->whole > 0))
		return false;
	for (; n > 0; n--, (*at)++) {
		number->fraction = number->fraction * 10 + (**at - '0');
		number->scale *= 10;
	}
	return true;
}

static const Unit *
read_unit(const char **at, const Unit *units)
{
	const char      *start = *at + strspn(*at, " ");
	g_autofree char *word = g_strndup(start, strspn(start, G_CSET_a_2_z G_CSET_A_2_Z));

	for (; units->name != NULL; units++) {
		g_auto(GStrv) names = g_strsplit(units->name, " ", -1);

		if (g_strv_contains((const char *const *) names, word)) {
			*at = start + strlen(word);
			return units;
		}
	}
	return NULL;
}

/* It rounds down, but never to 0, which often means no limit. */
static bool
add_product(int64_t *sum, const Number *number, int64_t factor)
{
	int64_t product;

	return !__builtin_mul_overflow(number->whole, factor, &product) &&
	       !__builtin_add_overflow(product, number->fraction * factor / number->scale,
	                               &product) &&
	       (product > 0 || number->fraction == 0) &&
	       !__builtin_add_overflow(*sum, product, sum);
}

static bool
parse_int(const char *text, int64_t *value)
{
	const char *at = text + (*text == '-');

	if (!read_digits(&at, value) || *at != '\0')
		return false;
	*value = *text == '-' ? -*value : *value;
	return true;
}

static bool
parse_size(const char *at, int64_t *value)
{
	Number      number;
	const Unit *unit;

	if (*at != '-' && parse_int(at, value))
		return true;
	*value = 0;
	return read_number(&at, &number) && (unit = read_unit(&at, size_words)) != NULL &&
	       *at == '\0' && add_product(value, &number, unit->factor);
}

char *
value_offer_sizes(const char *text)
{
	g_auto(GStrv) parts = g_regex_split_simple("^([\\d_]+)[.]?(\\d*) *([kmgt])(i?b?)$", text,
	                                           G_REGEX_CASELESS | G_REGEX_RAW, 0);
	g_autofree char *one = NULL, *other = NULL;
	int64_t          of_one, of_other;

	if (g_strv_length(parts) < 5)
		return NULL;

	const char *whole = parts[1], *fraction = parts[2];
	const char *point = *fraction != '\0' ? "." : "";
	char        letter = g_ascii_toupper(*parts[3]);

	if (strlen(fraction) == 3 && g_ascii_strtoull(whole, NULL, 10) > 0) {
		int digits = fraction[2] == '0' ? 2 : 4; /* any number but three is clear */

		one = g_strdup_printf("%s.%.*s%s%s%s", whole, digits, fraction,
		                      digits == 4 ? "0" : "", parts[3], parts[4]);
		other = g_strconcat(whole, fraction, parts[3], parts[4], NULL);
	} else if (g_ascii_tolower(*parts[4]) != 'i') {
		one = g_strdup_printf("%s%s%s%ciB", whole, point, fraction, letter);
		other = g_strdup_printf("%s%s%s%cB", whole, point, fraction,
		                        letter == 'K' ? 'k' : letter);
	}
	if (one == NULL || !parse_size(one, &of_one) || !parse_size(other, &of_other))
		return NULL;
	return g_strdup_printf("write %s for %" G_GINT64_FORMAT
	                       " bytes, or %s for %" G_GINT64_FORMAT,
	                       one, of_one, other, of_other);
}

/* Each unit is smaller than the one before it: 1h30m. */
static bool
parse_duration(const char *at, int64_t *value)
{
	if (*at != '-' && parse_int(at, value))
		return *value == 0; /* 0 needs no unit */
	*value = 0;
	for (const Unit *unit = duration_words;; unit++) {
		Number number;

		if (!read_number(&at, &number) || (unit = read_unit(&at, unit)) == NULL ||
		    !add_product(value, &number, unit->factor))
			return false;
		if (*at == '\0')
			return true;
		at += strspn(at, " ");
	}
}

bool
value_parse(VmqOptionType type, const char *text, int64_t *value, const char **advice)
{
	switch (type) {
	case VMQ_OPTION_BOOL:
		*advice = "write true or false";
		return parse_bool(text, value);
	case VMQ_OPTION_INT:
		*advice = "write a whole number";
		return parse_int(text, value);
	case VMQ_OPTION_DURATION:
		*advice = "write a number with a unit: 250ms, 30s, 5m, 24h, 7d";
		return parse_duration(text, value);
	case VMQ_OPTION_SIZE:
		*advice = "write a number of bytes, or one with a unit: 512, 64KiB, 1MiB, 2GiB";
		return parse_size(text, value);
	case VMQ_OPTION_STRING:
	case VMQ_OPTION_ADDRESS:
	case VMQ_OPTION_ENUM:
	case VMQ_OPTION_LIST:
	case VMQ_OPTION_SECTION:
	case VMQ_OPTION_SECTIONS:
		break;
	}
	g_assert_not_reached();
}

/*
 * A name that ends in a number is an IPv4 address. If it is not a valid one, such as 192.0.2.300,
 * it is a mistake, and not the name of a host.
 */
static bool
is_host_name(const char *text, size_t size)
{
	size_t last = size;

	while (last > 0 && g_ascii_isdigit(text[last - 1]))
		last--;
	if (last < size && (last == 0 || text[last - 1] == '.')) {
		g_autofree char *host = g_strndup(text, size);

		return g_hostname_is_ip_address(host);
	}
	for (size_t i = 0; i < size; i++)
		if (!g_ascii_isalnum(text[i]) && strchr("-._", text[i]) == NULL)
			return false;
	return size > 0;
}

bool
value_is_address(const char *text)
{
	const char *colon = strrchr(text, ':');
	char       *end;

	if (colon == NULL || !g_ascii_isdigit(colon[1]))
		return false;

	guint64 port = g_ascii_strtoull(colon + 1, &end, 10);

	if (*end != '\0' || port > 65535)
		return false;
	if (*text != '[')
		return is_host_name(text, (size_t) (colon - text));
	if (colon[-1] != ']')
		return false;

	g_autofree char *inside = g_strndup(text + 1, (size_t) (colon - text - 2));

	return strchr(inside, ':') != NULL && g_hostname_is_ip_address(inside);
}

char *
value_format(VmqOptionType type, int64_t value)
{
	const Unit *units = type == VMQ_OPTION_DURATION ? durations : sizes;
	size_t      n = type == VMQ_OPTION_DURATION ? G_N_ELEMENTS(durations) : G_N_ELEMENTS(sizes);

	if (type != VMQ_OPTION_DURATION && type != VMQ_OPTION_SIZE)
		n = 0;
	for (size_t i = 0; i < n; i++)
		if (value != 0 && value % units[i].factor == 0)
			return g_strdup_printf("%" G_GINT64_FORMAT "%s", value / units[i].factor,
			                       units[i].name);
	return g_strdup_printf("%" G_GINT64_FORMAT, value);
}

bool
vmq_parse_duration(const char *text, int64_t *ms)
{
	const char *advice;

	return value_parse(VMQ_OPTION_DURATION, text, ms, &advice);
}
