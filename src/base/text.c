/* SPDX-License-Identifier: Apache-2.0 */
/* text.c - the reader of all text files; vibemq/text.h describes it */
#include "base/text.h"

#include <errno.h>
#include <fcntl.h>
#include <internal/text.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define MARK      "\xef\xbb\xbf"
#define MARK_SIZE 3
#define SAVE      "save the file as UTF-8"
#define NO_MEMORY "it does not fit into memory"

/* More than anybody pastes into a terminal. Other devices tell no size, and may have no end. */
#define MAX_DEVICE_BYTES ((size_t) 1 << 20)

/* So many ASCII characters in a row with a NUL after each are UTF-16, and never chance. */
#define WIDE_RUN 4

/* Bytes with a NUL behind them. Unlike a GString, it leaves no copies in freed memory. */
typedef struct {
	uint8_t *data;
	size_t   size, room;
} Block;

struct VmqText {
	char        *name;
	VmqTextFlags flags;
	Block        raw;
	Block        clean; /* has no data if `raw` is clean already */
	Block        line;  /* what was returned last */
	size_t       at;    /* where the next line begins */
	unsigned     n_lines_read;
};

typedef enum { FORM_8_BITS, FORM_UTF_16_LE, FORM_UTF_16_BE, FORM_UTF_32, FORM_BYTES } Form;

/* ---- blocks ---- */

static void
block_clear(Block *block)
{
	if (block->data != NULL)
		explicit_bzero(block->data, block->size);
	g_free(block->data);
	*block = (Block){0};
}

static bool
block_try_resize(Block *block, size_t room)
{
	Block larger = {g_try_malloc(room), block->size, room};

	if (larger.data == NULL)
		return false;
	if (block->data != NULL)
		memcpy(larger.data, block->data, block->size);
	larger.data[larger.size] = '\0';
	block_clear(block);
	*block = larger;
	return true;
}

static void
block_reserve(Block *block, size_t more)
{
	if ((block->data == NULL || block->room <= block->size + more) &&
	    !block_try_resize(block, MAX(block->size + more + 1, block->room * 2)))
		g_error("out of memory");
}

static void
block_add(Block *block, const void *data, size_t size)
{
	block_reserve(block, size);
	if (size > 0)
		memcpy(block->data + block->size, data, size);
	block->size += size;
	block->data[block->size] = '\0';
}

static VmqBytes
block_get(const Block *block)
{
	return (VmqBytes){block->data, block->size};
}

/* ---- encodings ---- */

static bool
begins(VmqBytes bytes, const char *prefix, size_t size)
{
	return bytes.size >= size && memcmp(bytes.data, prefix, size) == 0;
}

static bool
is_ascii_text(unsigned c)
{
	return c < 0x80 && (g_ascii_isprint(c) || g_ascii_isspace(c));
}

static gunichar
get_unit(VmqBytes raw, size_t i, Form form)
{
	const uint8_t *at = raw.data + 2 * i;

	return (gunichar) (form == FORM_UTF_16_LE ? at[1] << 8 | at[0] : at[0] << 8 | at[1]);
}

static size_t
count_ascii_units(VmqBytes raw, Form form)
{
	size_t n = 0;

	for (size_t i = 0; i < raw.size / 2; i++)
		n += is_ascii_text(get_unit(raw, i, form));
	return n;
}

static bool
has_wide_run(VmqBytes raw)
{
	unsigned run[2] = {0, 0};

	for (size_t i = 0; i + 1 < raw.size && run[0] < WIDE_RUN && run[1] < WIDE_RUN; i++)
		run[i % 2] =
			is_ascii_text(raw.data[i]) && raw.data[i + 1] == 0 ? run[i % 2] + 1 : 0;
	return run[0] == WIDE_RUN || run[1] == WIDE_RUN;
}

static bool
is_utf32(VmqBytes raw)
{
	if (begins(raw, "\xff\xfe\0\0", 4) || begins(raw, "\0\0\xfe\xff", 4))
		return true;
	if (raw.size < 8 || raw.size % 4 != 0)
		return false;
	return (is_ascii_text(raw.data[0]) && memcmp(raw.data + 1, "\0\0\0", 3) == 0 &&
	        memcmp(raw.data + 6, "\0\0", 2) == 0) ||
	       (is_ascii_text(raw.data[3]) && begins(raw, "\0\0\0", 3) &&
	        memcmp(raw.data + 4, "\0\0", 2) == 0);
}

static bool
is_text(VmqBytes raw)
{
	for (size_t i = 0; i < raw.size; i++) {
		if (raw.data[i] < 0x80 && !is_ascii_text(raw.data[i]))
			return false;
	}
	return g_utf8_validate_len((const char *) raw.data, raw.size, NULL);
}

/* One random key in 32,768 begins like UTF-16. A text has few high bytes, or ends with a newline. */
static bool
is_mark_meant(VmqBytes raw, Form form)
{
	size_t n = raw.size / 2, n_low = 0;

	for (size_t i = 1; i < n; i++)
		n_low += get_unit(raw, i, form) < 0x800;
	return 2 * n_low >= n - 1 || get_unit(raw, n - 1, form) == '\n';
}

static Form
find_form(VmqBytes raw, bool may_be_bytes)
{
	if (is_utf32(raw))
		return FORM_UTF_32;
	for (Form form = FORM_UTF_16_LE; form <= FORM_UTF_16_BE; form++) {
		if (raw.size >= 2 && get_unit(raw, 0, form) == 0xfeff &&
		    (!may_be_bytes || is_mark_meant(raw, form)))
			return form;
	}
	if (memchr(raw.data, 0, raw.size) != NULL) {
		size_t little = count_ascii_units(raw, FORM_UTF_16_LE);
		size_t big = count_ascii_units(raw, FORM_UTF_16_BE);
		Form   form = little >= big ? FORM_UTF_16_LE : FORM_UTF_16_BE;

		/* The first unit tells it from a file of 8 bits to which UTF-16 was appended. */
		if (MAX(little, big) > raw.size / 4 && get_unit(raw, 0, form) < 0x800)
			return form;
	}
	if (may_be_bytes && !is_text(raw) && !begins(raw, MARK, MARK_SIZE) && !has_wide_run(raw))
		return FORM_BYTES;
	return FORM_8_BITS;
}

/* The number of the line in which `before` ends. */
static unsigned
count_lines(VmqBytes before)
{
	unsigned n = 1;

	for (size_t i = 0; i < before.size; i++)
		n += before.data[i] == '\r' ||
		     (before.data[i] == '\n' && (i == 0 || before.data[i - 1] != '\r'));
	return n;
}

/* Stops at what is wrong. */
static bool
convert_utf16(VmqBytes raw, Form form, Block *out)
{
	size_t n = raw.size / 2;

	block_reserve(out, n);
	for (size_t i = 0; i < n; i++) {
		gunichar c = get_unit(raw, i, form);
		gunichar next = i + 1 < n ? get_unit(raw, i + 1, form) : 0;
		char     utf8[6];

		if ((c & 0xfc00) == 0xd800 && (next & 0xfc00) == 0xdc00) {
			c = 0x10000 + ((c & 0x3ff) << 10 | (next & 0x3ff));
			i++;
		}
		if (c == 0 || c == 0xfffe || !g_unichar_validate(c))
			return false;
		block_add(out, utf8, (size_t) g_unichar_to_utf8(c, utf8));
	}
	/* What "echo >>" appends would be read as Chinese; its newline gives it away. */
	return raw.size % 2 == 0 &&
	       !(raw.data[raw.size - 1] == '\n' && is_ascii_text(raw.data[raw.size - 2]));
}

/* Files that were joined with cat have marks at the beginning of other lines than the first. */
static void
clean_lines(VmqBytes in, Block *out)
{
	block_reserve(out, in.size);
	for (size_t i = 0; i < in.size; i++) {
		bool is_first = out->size == 0 || out->data[out->size - 1] == '\n';

		if (is_first && begins((VmqBytes){in.data + i, in.size - i}, MARK, MARK_SIZE))
			i += MARK_SIZE - 1;
		else if (in.data[i] != '\r')
			out->data[out->size++] = in.data[i];
		else if (in.data[i + 1] != '\n')
			out->data[out->size++] = '\n';
	}
	out->data[out->size] = '\0';
}

/* In a file with LF, most programs take "# a CR b" for one comment. Some editors show two lines. */
static bool
check_comments(const VmqText *text, const char *all, GError **error)
{
	unsigned number = 1;

	for (const char *at = all, *end; (end = strchr(at, '\n')) != NULL; at = end + 1, number++) {
		at += strncmp(at, MARK, MARK_SIZE) == 0 ? MARK_SIZE : 0;
		at += strspn(at, " \t\r");
		if (*at != '#')
			continue;
		while (*at == '#') {
			at += strcspn(at, "\r\n");
			at += strspn(at, " \t\r");
		}
		if (at < end)
			return vmq_text_fail(text, number, error,
			                     "there is a CR within this comment: remove it, or "
			                     "end all lines in the same way");
	}
	return true;
}

static bool
decode(VmqText *text, GError **error)
{
	VmqBytes raw = block_get(&text->raw);
	Form     form = find_form(raw, (text->flags & VMQ_TEXT_OR_BYTES) != 0);

	if (form == FORM_BYTES)
		return true;
	if (form == FORM_UTF_32)
		return vmq_text_fail(text, 1, error, "this is UTF-32: " SAVE);
	if (form == FORM_8_BITS) {
		size_t length = strlen((const char *) raw.data);

		if (length < raw.size)
			return vmq_text_fail(
				text, count_lines((VmqBytes){raw.data, length}), error, "%s",
				has_wide_run(raw) ? "a part of the file is UTF-16, as \">>\" of "
						    "PowerShell writes it: " SAVE
						  : "the line contains a NUL byte; if the file is "
						    "UTF-16, save it as UTF-8");
		if (strchr((const char *) raw.data, '\r') == NULL &&
		    strstr((const char *) raw.data, MARK) == NULL)
			return true;
		clean_lines(raw, &text->clean);
		return (text->flags & VMQ_TEXT_OR_BYTES) != 0 ||
		       check_comments(text, (const char *) raw.data, error);
	}

	Block utf8 = {0};
	bool  is_whole = convert_utf16(raw, form, &utf8);

	if (is_whole)
		clean_lines(block_get(&utf8), &text->clean);
	else
		vmq_text_fail(text, count_lines(block_get(&utf8)), error,
		              "the file begins as UTF-16, but this line is not: " SAVE);
	block_clear(&utf8);
	return is_whole;
}

/* ---- files ---- */

static VmqText *
refuse(const char *name, int code, const char *cause, GError **error)
{
	g_set_error(error, G_FILE_ERROR, (int) g_file_error_from_errno(code),
	            "cannot read \"%s\": %s", name, cause != NULL ? cause : g_strerror(code));
	return NULL;
}

static VmqText *
new_empty(const char *name, VmqTextFlags flags)
{
	VmqText *text = g_new0(VmqText, 1);

	text->name = g_strdup(name);
	text->flags = flags;
	return text;
}

VmqText *
vmq_text_new(VmqBytes content, const char *name, VmqTextFlags flags, GError **error)
{
	g_autoptr(VmqText) text = new_empty(name, flags);

	if (!block_try_resize(&text->raw, content.size + 1))
		return refuse(name, ENOMEM, NO_MEMORY, error);
	block_add(&text->raw, content.data, content.size);
	return decode(text, error) ? g_steal_pointer(&text) : NULL;
}

static VmqText *
refuse_size(const char *name, size_t limit, GError **error)
{
	unsigned         shift = limit % (1 << 20) == 0 ? 20 : limit % (1 << 10) == 0 ? 10 : 0;
	const char      *unit = shift == 20 ? "MiB" : shift == 10 ? "KiB" : "bytes";
	g_autofree char *cause = g_strdup_printf("it is larger than %zu %s", limit >> shift, unit);

	return refuse(name, EINVAL, cause, error);
}

VmqText *
vmq_text_read(int fd, const char *name, VmqTextFlags flags, size_t max_bytes, GError **error)
{
	g_autoptr(VmqText) text = new_empty(name, flags);
	Block      *raw = &text->raw;
	size_t      limit = MIN(max_bytes > 0 ? max_bytes : G_MAXSIZE, G_MAXSSIZE / 4);
	struct stat status;

	if (fstat(fd, &status) != 0)
		return refuse(name, errno, NULL, error);

	bool     is_device = S_ISCHR(status.st_mode) || S_ISBLK(status.st_mode);
	uint64_t size = S_ISREG(status.st_mode) ? (uint64_t) status.st_size : 0;

	if (size > limit)
		return refuse_size(name, limit, error);
	if (is_device)
		limit = MIN(limit, MAX_DEVICE_BYTES);
	for (ssize_t n = -1; n != 0 && raw->size <= limit;) {
		/* One byte more shows whether the file ends, and another one is the NUL. */
		size_t room = MIN(MAX(raw->room * 2, MAX((size_t) size, 4094)), limit) + 2;

		if (raw->size + 1 >= raw->room && !block_try_resize(raw, room))
			return refuse(name, ENOMEM, NO_MEMORY, error);
		n = read(fd, raw->data + raw->size, raw->room - raw->size - 1);
		if (n < 0 && errno != EINTR)
			return refuse(name, errno, NULL, error);
		raw->size += (size_t) MAX(n, 0);
		raw->data[raw->size] = '\0';
	}
	if (raw->size > limit && is_device)
		return refuse(name, EINVAL, "it is a device: give the path of a regular file",
		              error);
	if (raw->size > limit)
		return refuse_size(name, limit, error);
	return decode(text, error) ? g_steal_pointer(&text) : NULL;
}

static _Thread_local GHashTable *known_files;

void
text_use_files(GHashTable *files)
{
	known_files = files;
}

static _Thread_local GPtrArray *replaced_files;

void
text_list_replaced(GPtrArray *paths)
{
	replaced_files = paths;
}

/*
 * Only a mount keeps a path to a file that has no link left. But /dev/fd/N can lead to such a file,
 * too, and some file systems count no links. Linux tells mounts apart since version 5.8.
 */
static bool
is_deleted_mount(int fd, const char *path)
{
	struct statx status;

	return statx(fd, path, AT_EMPTY_PATH, STATX_NLINK, &status) == 0 && status.stx_nlink == 0 &&
	       ((status.stx_attributes | ~status.stx_attributes_mask) & STATX_ATTR_MOUNT_ROOT) != 0;
}

char *
text_explain_deleted(const char *folder)
{
	if (!is_deleted_mount(AT_FDCWD, folder))
		return NULL;
	return g_strdup_printf("the mounted folder %s was deleted or replaced outside, so it looks "
	                       "empty: restart the container",
	                       folder);
}

static void
free_block(void *block)
{
	block_clear(block);
	g_free(block);
}

static void
remember(const VmqText *text)
{
	Block *copy = g_new0(Block, 1);

	block_add(copy, text->raw.data, text->raw.size);
	g_hash_table_insert(known_files, g_strdup(text->name),
	                    g_bytes_new_with_free_func(copy->data, copy->size, free_block, copy));
}

VmqText *
vmq_text_load(const char *path, VmqTextFlags flags, size_t max_bytes, GError **error)
{
	GBytes *known = known_files != NULL ? g_hash_table_lookup(known_files, path) : NULL;

	if (known != NULL && (max_bytes == 0 || g_bytes_get_size(known) <= max_bytes))
		return vmq_text_new(
			(VmqBytes){g_bytes_get_data(known, NULL), g_bytes_get_size(known)}, path,
			flags, error);

	int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOCTTY);

	if (fd < 0) {
		int              code = errno;
		g_autofree char *folder = g_path_get_dirname(path);
		g_autofree char *cause = code == EACCES ? vmq_text_explain_denial(path)
		                                        : text_explain_deleted(folder);

		return refuse(path, code, cause, error);
	}

	VmqText *text = vmq_text_read(fd, path, flags, max_bytes, error);

	if (replaced_files != NULL && is_deleted_mount(fd, "") &&
	    !g_ptr_array_find_with_equal_func(replaced_files, path, g_str_equal, NULL))
		g_ptr_array_add(replaced_files, g_strdup(path));
	close(fd);
	if (text != NULL && known_files != NULL)
		remember(text);
	return text;
}

void
vmq_text_free(VmqText *text)
{
	if (text == NULL)
		return;
	block_clear(&text->raw);
	block_clear(&text->clean);
	block_clear(&text->line);
	g_free(text->name);
	g_free(text);
}

VmqBytes
vmq_text_get(const VmqText *text)
{
	return block_get(text->clean.data != NULL ? &text->clean : &text->raw);
}

VmqBytes
vmq_text_get_raw(const VmqText *text)
{
	return block_get(&text->raw);
}

bool
vmq_text_fail(const VmqText *text, unsigned line, GError **error, const char *format, ...)
{
	va_list arguments;

	va_start(arguments, format);

	g_autofree char *cause = g_strdup_vprintf(format, arguments);

	va_end(arguments);
	g_set_error(error, G_FILE_ERROR, G_FILE_ERROR_INVAL, "%s:%u: %s", text->name, line, cause);
	return false;
}

/* ---- lines ---- */

static bool
next_whole(VmqText *text, VmqBytes *whole)
{
	VmqBytes all = vmq_text_get(text);

	if (text->at >= all.size)
		return false;

	const uint8_t *start = all.data + text->at;
	const uint8_t *end = memchr(start, '\n', all.size - text->at);

	*whole = (VmqBytes){start, end != NULL ? (size_t) (end - start) : all.size - text->at};
	text->at += whole->size + 1;
	text->n_lines_read++;
	return true;
}

static VmqBytes
trim(VmqBytes line)
{
	while (line.size > 0 && g_ascii_isspace(line.data[line.size - 1]))
		line.size--;
	while (line.size > 0 && g_ascii_isspace(line.data[0])) {
		line.data++;
		line.size--;
	}
	return line;
}

static const char *
keep_line(VmqText *text, VmqBytes line)
{
	if (text->line.data != NULL)
		explicit_bzero(text->line.data, text->line.size);
	text->line.size = 0;
	block_add(&text->line, line.data, line.size);
	return (const char *) text->line.data;
}

bool
vmq_text_next(VmqText *text, VmqTextLine *line)
{
	for (VmqBytes whole; next_whole(text, &whole);) {
		VmqBytes trimmed = trim(whole);

		if (trimmed.size == 0 ||
		    (trimmed.data[0] == '#' && (text->flags & VMQ_TEXT_COMMENTS) != 0))
			continue;
		*line = (VmqTextLine){text->n_lines_read, keep_line(text, trimmed), trimmed.size,
		                      whole};
		return true;
	}
	return false;
}

const char *
vmq_text_find_wrapping(const char *secret)
{
	/* A random password may have "=" in it, and Base64 ends with it. */
	static const char *const kinds[][2] = {
		{"^([\"'`]).*\\1$|^(“|„|‘).*(”|“|’)$", "quotes around it"},
		{"^(export |set )?([A-Z][A-Z_]{2,}=[^=]|"
	         "[\\w.-]*(?i:secret|pass|token|key)[\\w.-]*\\s*(=|: )\\s*[^=\\s])",
	         "a name before it"},
		{"\\s#\\s", "a comment after it"},
	};

	for (size_t i = 0; i < G_N_ELEMENTS(kinds); i++)
		if (g_regex_match_simple(kinds[i][0], secret, G_REGEX_RAW, 0))
			return kinds[i][1];
	return NULL;
}

const char *
vmq_text_get_secret(VmqText *text, char **doubt)
{
	VmqBytes    secret = vmq_bytes("");
	VmqTextLine other;

	text->at = text->n_lines_read = 0;
	while (secret.size == 0 && next_whole(text, &secret))
		continue;
	/* In a file that was not converted. */
	secret.size = MIN(secret.size, strcspn((const char *) secret.data, "\r"));

	unsigned    number = text->n_lines_read;
	const char *odd = trim(secret).size < secret.size ? "a space at its beginning or end"
	                                                  : vmq_text_find_invisible(secret);

	if (odd == NULL && !g_utf8_validate_len((const char *) secret.data, secret.size, NULL))
		odd = "a byte that is not UTF-8";
	if (odd == NULL)
		odd = vmq_text_find_wrapping(keep_line(text, secret));
	*doubt = NULL;
	if (odd != NULL)
		*doubt = g_strdup_printf("%s:%u: the password has %s, which counts as a part of it",
		                         text->name, number, odd);
	else if (vmq_text_next(text, &other))
		*doubt = g_strdup_printf("%s:%u: this line is ignored: the password is line %u",
		                         text->name, other.number, number);
	return keep_line(text, secret);
}

static const char *
name_invisible(gunichar c)
{
	if (c >= ' ' && c <= '~')
		return NULL;
	switch (c) {
	case '\t':
	case '\n':
		return NULL;
	case 0xa0:
		return "a no-break space (U+00A0)";
	case 0x202f:
		return "a narrow no-break space (U+202F)";
	case 0x200b:
		return "a zero width space (U+200B)";
	case 0xfeff:
		return "a byte order mark (U+FEFF)";
	case 0x200c: /* Persian words and emoji need the joiners */
	case 0x200d:
		return NULL;
	default:
		break;
	}
	if (g_unichar_iscntrl(c))
		return "a control character";
	if (g_unichar_isspace(c))
		return "a space of Unicode that is not that of ASCII";
	return g_unichar_type(c) == G_UNICODE_FORMAT ? "an invisible character of Unicode" : NULL;
}

const char *
vmq_text_find_invisible(VmqBytes line)
{
	for (size_t i = 0; i < line.size;) {
		const char *at = (const char *) line.data + i;
		gunichar    c = line.data[i] < 0x80
		                        ? line.data[i]
		                        : g_utf8_get_char_validated(at, (gssize) (line.size - i));
		bool        is_valid = g_unichar_validate(c);
		const char *name = is_valid ? name_invisible(c) : NULL;

		if (name != NULL)
			return name;
		i += is_valid ? (size_t) g_utf8_skip[line.data[i]] : 1;
	}
	return NULL;
}

/* ---- artifacts of documents and spreadsheets ---- */

static const struct {
	const char *anywhere, *first, *last; /* the characters, by where they count */
	const char *name;
} artifacts[] = {
	{"\r\n\t", "", "", "a control character (a carriage return, a line feed or a tab)"},
	{"", " ", " ", "a space at its beginning or end"},
	{"“”„‟«»‹›″＂", "‘’‚′´「", "‘’′´」", "one of the typographic quotes"},
	{"", "\"'`", "\"`", "one of the quotes around it"},
	{"‐‑‒–—−", "", "", "a typographic dash, which is not -"},
	{"＃＋／＄％＊，；∕⁄♯", "", "", "a character that only looks like one of # + / $ % * , ;"},
	{"…ﬀﬁﬂﬃﬄ", "", "", "a ligature or an ellipsis"},
	{"\xef\xbf\xbd", "", "", "the mark of a wrong encoding (U+FFFD)"},
	{"", "•◦▪", ",;", "a bullet or a separator of a list"},
};

/* Keyboards give "ü" as one character; file names of macOS have two. Hindi has no such choice. */
static const char *
find_other_spelling(gunichar before, gunichar c)
{
	gunichar same, mark;

	if (g_unichar_compose(before, c, &same))
		return "a letter with a combining mark, for which keyboards give one character";
	if (g_unichar_decompose(c, &same, &mark) && mark == 0)
		return "a character for which keyboards give another code";
	return NULL;
}

const char *
vmq_text_find_artifact(const char *name)
{
	if (!g_utf8_validate(name, -1, NULL))
		return "a byte that is not UTF-8";
	for (const char *at = name; *at != '\0'; at = g_utf8_next_char(at)) {
		if (g_ascii_isalnum(*at) || strchr("/-_.#+", *at) != NULL)
			continue;

		gunichar c = g_utf8_get_char(at);
		bool     is_last = *g_utf8_next_char(at) == '\0';

		for (size_t i = 0; i < G_N_ELEMENTS(artifacts); i++)
			if (g_utf8_strchr(artifacts[i].anywhere, -1, c) != NULL ||
			    (at == name && g_utf8_strchr(artifacts[i].first, -1, c) != NULL) ||
			    (is_last && g_utf8_strchr(artifacts[i].last, -1, c) != NULL))
				return artifacts[i].name;

		gunichar    before = at > name ? g_utf8_get_char(g_utf8_prev_char(at)) : 0;
		const char *spelling = find_other_spelling(before, c);

		if (spelling != NULL)
			return spelling;
	}
	if (strstr(name, "E+") != NULL &&
	    g_regex_match_simple("^[0-9]([.,][0-9]+)?E\\+[0-9]+$", name, 0, 0))
		return "an exponent, as if a spreadsheet had rounded a number";
	return vmq_text_find_invisible(vmq_bytes(name));
}

static const char *
find_artifact_in_list(const char *list)
{
	g_auto(GStrv) items = g_strsplit(list, ",", -1);
	const char *found = NULL;

	if (*list == '[' || strchr(list, ';') != NULL)
		return "a bracket or a semicolon, whereas a list is written a,b";
	for (char **item = items; found == NULL && *item != NULL; item++)
		found = vmq_text_find_artifact(g_strstrip(*item));
	return found;
}

char *
text_doubt_argument(const char *argument, const char *kind, const char *value)
{
	static const char *const names[] = {"ID",    "NAME",   "NODE",   "PATTERN",
	                                    "TOPIC", "FILTER", "PREFIX", NULL};
	const char              *found = NULL;

	if (g_strv_contains(names, kind))
		found = vmq_text_find_artifact(value);
	else if (g_str_has_suffix(kind, ",...") && strchr(kind, '=') == NULL)
		found = find_artifact_in_list(value);
	return found != NULL ? g_strdup_printf(VMQ_TEXT_ARTIFACT, argument, found) : NULL;
}

/* ---- PEM ---- */

/* OpenSSL skips a block if anything stands before its BEGIN, so that is a way to turn it off. */
static bool
is_turned_off(const char *line)
{
	const char *begin = strstr(line, "-----BEGIN "), *end = strstr(line, "-----END ");

	if (*line == '#')
		return true;
	if (begin == NULL || (end != NULL && end < begin))
		return false;
	for (; line < begin; line++) {
		if (g_ascii_isgraph(*line) && *line != '"')
			return true;
	}
	return false;
}

/* Writes "-----BEGIN X-----" and "-----END X-----" on lines of their own. */
static void
add_pem_line(Block *out, const char *line)
{
	bool has_header = g_str_has_prefix(line, "DEK-Info:");

	while (*line != '\0' && !is_turned_off(line)) {
		const char *dashes = strstr(line, "-----");
		const char *end = NULL;

		if (dashes != NULL && (g_str_has_prefix(dashes, "-----BEGIN ") ||
		                       g_str_has_prefix(dashes, "-----END ")))
			end = strstr(dashes + 5, "-----");

		size_t   size = end == NULL      ? strlen(line)
		                : dashes != line ? (size_t) (dashes - line)
		                                 : (size_t) (end - line) + 5;
		VmqBytes part = trim((VmqBytes){(const uint8_t *) line, size});

		if (part.size > 0) {
			block_add(out, part.data, part.size);
			block_add(out, "\n", 1);
		}
		line += size;
	}
	/* An empty line ends the header of an encrypted key. */
	if (has_header)
		block_add(out, "\n", 1);
}

VmqText *
vmq_text_load_pem(const char *path, GError **error)
{
	g_autoptr(VmqText) text = vmq_text_load(path, VMQ_TEXT_OR_BYTES, VMQ_TEXT_MAX_BYTES, error);
	Block pem = {0};

	if (text == NULL)
		return NULL;

	VmqBytes all = vmq_text_get(text);

	block_reserve(&pem, all.size);
	for (VmqTextLine line; vmq_text_next(text, &line);)
		add_pem_line(&pem, line.text);
	if (strstr((const char *) pem.data, "-----BEGIN ") == NULL) {
		block_clear(&pem);
		vmq_text_fail(
			text, 1, error, "%s",
			begins(all, "\x30", 1) && !is_text(all)
				? "this is DER or PKCS #12, not PEM: convert it with \"openssl "
				  "x509 -inform der\", \"openssl pkey -inform der\" or "
				  "\"openssl pkcs12 -noenc\""
				: "this is not PEM: no line begins with \"-----BEGIN\"");
		return NULL;
	}
	block_clear(&text->clean);
	text->clean = pem;
	text->at = text->n_lines_read = 0;
	return g_steal_pointer(&text);
}
