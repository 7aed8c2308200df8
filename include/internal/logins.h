/* SPDX-License-Identifier: Apache-2.0 */
/* logins.h - what the plugin auth needs to check passwords; not installed, so it may change */
#pragma once

#include <vibemq/hooks.h>

/*
 * A digest of the stored hash against which the client's password is checked; 0 if none was set.
 * on_connect and on_auth may set it with any verdict, so that on_review can notice a new password.
 */
VMQ_EXPORT void     vmq_client_set_hash_digest(VmqConnect *connect, uint32_t digest);
VMQ_EXPORT uint32_t vmq_client_get_hash_digest(const VmqClient *client);

/* The first member of what the plugin needs to check a login again. It is freed with its connection, on that worker. */
typedef struct VmqKeptLogin VmqKeptLogin;
struct VmqKeptLogin {
	void (*free)(VmqKeptLogin *login);
};

VMQ_EXPORT void          vmq_client_keep_login(VmqConnect *connect, VmqKeptLogin *login);
VMQ_EXPORT VmqKeptLogin *vmq_client_get_kept_login(const VmqClient *client); /* NULL: none */

/* In on_review of a connected client: its VmqConnect.client_data. */
VMQ_EXPORT const void *vmq_client_get_data(const VmqClient *client);

/* In on_review, with VMQ_DENY: only the client's credential has changed, so its will is published. */
VMQ_EXPORT void vmq_client_keep_will(const VmqClient *client);

/* Calls on_review for the client of a connection, if that has its session. On its worker, and not from a hook. */
VMQ_EXPORT void vmq_client_review(const VmqClient *client);

/* In on_connect: the password of CONNECT, which VmqConnect lacks if TLS has identified the client. */
VMQ_EXPORT VmqBytes vmq_client_get_password(const VmqConnect *connect);

/*
 * In on_connect: whether the client is a web page that must not be admitted without a password or
 * token (src/net/transport/websocket.h). The text is the reason for refusing it.
 */
VMQ_EXPORT bool vmq_client_is_foreign_page(const VmqConnect *connect);

#define VMQ_FOREIGN_PAGE                                                                       \
	"it is a page of another site, and has no valid password or token: list that site in " \
	"websocket.origins of its listener, or \"*\" for a page from a file"

/*
 * The subject of the certificate that the listener has verified, as in RFC 2253; else an empty string. Free it.
 * Only for the client of a connection, on its worker.
 */
VMQ_EXPORT char *vmq_client_format_subject(const VmqClient *client);

/* The same for the Common Name, in UTF-8. It is also empty if the subject has no unambiguous one. */
VMQ_EXPORT char *vmq_client_format_common_name(const VmqClient *client);

/*
 * Keeps a token that is sent as the user name secret. read() gets the user name of each CONNECT
 * first, on the client's worker, when the client has no names yet. For a token it returns the name
 * that the token claims, or an empty string, which the broker frees. Otherwise it returns NULL.
 * The broker goes on as if CONNECT had that name, so on_connect must still verify the token.
 *
 * find_mixup() is called when a plugin has refused a CONNECT. If the client has sent a token in the
 * wrong field, it returns a static text that says so, which is put before the reason. Else NULL.
 */
typedef struct {
	void *state;
	char *(*read)(void *state, const VmqClient *client, VmqBytes username);
	const char *(*find_mixup)(void *state, const VmqClient *client, VmqBytes password);
} VmqNameReader;

/* In init(), and with NULL in exit(). The reader must stay valid in between. */
VMQ_EXPORT void vmq_name_reader_set(const VmqNameReader *reader);

/* Until the process ends, the log and the lists of refused logins hide the signatures of tokens. */
VMQ_EXPORT void vmq_expect_tokens(void);

/* The token that the reader has found, or NULL. Only for the client of a connection, on its worker. */
VMQ_EXPORT const char *vmq_client_get_name_token(const VmqClient *client);

/* In on_connect, with VMQ_ALLOW: appends a valid mount point to that of the client's listener. */
VMQ_EXPORT void vmq_client_add_mount(VmqConnect *connect, const char *mount);

/* Announces such calls, so that commands look for a client at several mount points. Control. */
VMQ_EXPORT void vmq_expect_mounts(void);

/*
 * In on_check, init() and on_reload: returns the address of the next listener, or NULL. *position begins as 0.
 * `identifies`: it takes user names from TLS.
 */
VMQ_EXPORT const char *vmq_next_listener(unsigned *position, bool *identifies);

/* The bytes of the client's CONNECT, and of what the broker has read behind it. */
VMQ_EXPORT uint32_t vmq_client_get_connect_size(const VmqClient *client);

/*
 * The bytes that the process may still take: up to 85 % of limits.memory_limit, and in any case up to
 * 80 % of the memory of its control group or machine. Each call measures. Control.
 */
VMQ_EXPORT uint64_t vmq_memory_measure_free(void);

/*
 * The memory of one running hash does not count for limits.memory_limit, up to a third of that. It is
 * free again in a moment, so no client or message is to be dropped for it. 0: none runs. Control.
 */
VMQ_EXPORT void vmq_memory_set_scratch(uint64_t bytes);

/* The cores that the affinity and the control group allow; at least 1. */
VMQ_EXPORT unsigned vmq_count_usable_cores(void);
