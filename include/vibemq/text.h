/* SPDX-License-Identifier: Apache-2.0 */
/*
 * text.h - reads text files as editors and shells save them
 *
 * A file is UTF-8, or UTF-16 if it begins with that encoding's byte order mark. It gives the same text
 * with LF, CR LF or CR at the ends of its lines. Invalid UTF-16 and NUL bytes are refused. Other bytes
 * that are not UTF-8 stay as they are, because a password or a comment may be in Latin-1.
 *
 *	g_autoptr(VmqText) text = vmq_text_load(path, VMQ_TEXT_COMMENTS, 1 << 20, error);
 *
 *	for (VmqTextLine line; text != NULL && vmq_text_next(text, &line);)
 *		if (!add_token(line.text))
 *			return vmq_text_fail(text, line.number, error, "this is no token");
 *
 * Errors:  G_FILE_ERROR. The message is "FILE:LINE: cause" or "cannot read "FILE": cause".
 * Threads: any, one at a time for each VmqText.
 * Memory:  what is returned lives as long as the VmqText, which is overwritten when it is freed.
 */
#pragma once

#include <vibemq/types.h>

G_BEGIN_DECLS

typedef struct VmqText VmqText;

typedef enum {
	VMQ_TEXT_PLAIN = 0,
	VMQ_TEXT_COMMENTS = 1 << 0, /* vmq_text_next() skips lines that begin with "#" */
	/*
	 * For keys, which may be random bytes. A file that is not text and has no byte order mark
	 * is accepted and not converted: it may contain NUL bytes, and only LF ends a line.
	 */
	VMQ_TEXT_OR_BYTES = 1 << 1,
} VmqTextFlags;

typedef struct {
	unsigned    number; /* the first line of the file is 1 */
	const char *text;   /* without ASCII spaces around it; valid until the next line is read */
	size_t      size;   /* of `text`, which also ends with a NUL */
	VmqBytes    whole;  /* with those spaces, without the end of the line */
} VmqTextLine;

/*
 * These return NULL on failure. `name` is for messages; `max_bytes` 0 is no limit. A device, such as
 * a terminal, may never give more than 1 MiB.
 */
VMQ_EXPORT VmqText *vmq_text_load(const char *path, VmqTextFlags flags, size_t max_bytes,
                                  GError **error);
VMQ_EXPORT VmqText *vmq_text_read(int fd, const char *name, VmqTextFlags flags, size_t max_bytes,
                                  GError **error);
VMQ_EXPORT VmqText *vmq_text_new(VmqBytes content, const char *name, VmqTextFlags flags,
                                 GError **error);
VMQ_EXPORT void     vmq_text_free(VmqText *text); /* accepts NULL */

/*
 * Loads certificates or keys, for BIO_new_mem_buf(). Indented lines, empty lines, and blocks with no
 * newline between them are repaired. A block with text before its "-----BEGIN " is a comment. A file in
 * DER or without a block is refused.
 */
VMQ_EXPORT VmqText *vmq_text_load_pem(const char *path, GError **error);

/* All of the text, with LF at the ends of lines; and the bytes of the file. A NUL follows both. */
VMQ_EXPORT VmqBytes vmq_text_get(const VmqText *text);
VMQ_EXPORT VmqBytes vmq_text_get_raw(const VmqText *text);

/* Reads the next line that has more than spaces; false at the end. */
VMQ_EXPORT bool vmq_text_next(VmqText *text, VmqTextLine *line);

/*
 * For a file with one password: its first line that is not empty, or "". Spaces are a part of it.
 * If they are at its ends, if it has an invisible character or is not UTF-8, or if more lines
 * follow, `doubt` is set to a warning for the log, which the caller frees; otherwise to NULL.
 */
VMQ_EXPORT const char *vmq_text_get_secret(VmqText *text, char **doubt);

/*
 * Names the first character that looks like a space or like nothing and is neither a space nor a
 * tab, such as "a no-break space (U+00A0)". NULL if there is none. The result is static.
 */
VMQ_EXPORT const char *vmq_text_find_invisible(VmqBytes line);

/* Sets `error` to "FILE:LINE: " and the message, and returns false. */
VMQ_EXPORT bool vmq_text_fail(const VmqText *text, unsigned line, GError **error,
                              const char *format, ...) G_GNUC_PRINTF(4, 5);

G_DEFINE_AUTOPTR_CLEANUP_FUNC(VmqText, vmq_text_free)

G_END_DECLS
