/* SPDX-License-Identifier: Apache-2.0 */
/* certificates.c - when the certificates expire that listeners and plugins present or trust */
#include "net/tls/certificates.h"

#include "base/clock.h"
#include "net/tls/tls_priv.h"

#include <vibemq/log.h>
#include <vibemq/loop.h>

#define DAY_S     86400
#define REREAD_MS 60000 /* only a file that expires within TLS_WARNING_S is read again */

typedef enum {
	VALID,
	SPARE_EXPIRES,
	SPARE_EXPIRED,
	EXPIRES,
	/* In the following states, connections fail. */
	EXPIRED,
	NOT_YET_VALID,
	NO_VALID_ROOT,
} State;

typedef enum { OWN_CHAIN, CLIENT_CA, CRL } Subject;

typedef struct {
	char     *kind, *name;
	char     *path; /* NULL: only a reload renews it */
	TlsExpiry expiry;
	Subject   subject;
	bool      is_optional; /* the listener accepts clients without a certificate, too */
	State     logged;
	int64_t   logged_ms, read_ms;
} Owner;

static GSList *owners;
static bool    is_config_check;

static int64_t
get_left_s(int64_t time_s)
{
	return time_s - clock_wall_ms() / 1000;
}

static State
get_state(TlsExpiry expiry)
{
	int64_t needed_s = get_left_s(expiry.needed_s), any_s = get_left_s(expiry.any_s);

	if (get_left_s(expiry.start_s) > 0)
		return NO_VALID_ROOT;
	if (needed_s >= 0 && get_left_s(expiry.valid_from_s) > 0)
		return NOT_YET_VALID;
	if (tls_expiry_is_due(expiry))
		return needed_s < 0 ? EXPIRED : EXPIRES;
	if (any_s >= MIN(needed_s, TLS_WARNING_S))
		return VALID;
	return any_s < 0 ? SPARE_EXPIRED : SPARE_EXPIRES;
}

static void
log_state(const Owner *owner, State state)
{
	int64_t     left_s = get_left_s(owner->expiry.needed_s);
	bool        is_listener = g_str_equal(owner->kind, CERTIFICATE_OF_LISTENER);
	const char *what = owner->subject == CLIENT_CA ? "the last authority in client_ca"
	                   : owner->subject == CRL     ? "the crl"
	                                               : "a certificate";
	const char *effect = owner->is_optional ? "clients that send a certificate cannot connect"
	                     : is_listener      ? "clients cannot connect"
	                                        : "new connections fail";

	if (state == NOT_YET_VALID)
		vmq_warn(owner->kind,
		         "%s: %s is not valid yet, so %s: check its start date and this machine's "
		         "clock",
		         owner->name, what, effect);
	else if (is_config_check && state == EXPIRED)
		vmq_warn(owner->kind, "%s: %s has expired, so %s: renew it", owner->name, what,
		         effect);
	else if (is_config_check)
		vmq_warn(owner->kind,
		         "%s: client_ca has no root authority that is valid now, so %s",
		         owner->name, effect);
	else if (state == NO_VALID_ROOT)
		vmq_error(owner->kind,
		          "%s: client_ca has no root authority that is valid now, so %s: add the "
		          "root and send SIGHUP, or correct the clock",
		          owner->name, effect);
	else if (state == EXPIRED)
		vmq_error(owner->kind, "%s: %s has expired, so %s: renew it and send SIGHUP",
		          owner->name, what, effect);
	else if (state == EXPIRES)
		vmq_warn(owner->kind, "%s: %s expires in %d %s: renew it and send SIGHUP",
		         owner->name, what, (int) (left_s / (left_s >= DAY_S ? DAY_S : 60)),
		         left_s >= DAY_S ? "days" : "minutes");
	else if (state != VALID && owner->subject == CLIENT_CA)
		vmq_warn(owner->kind,
		         "%s: the last intermediate authority in client_ca %s, which locks out the "
		         "clients that need it: renew or remove it, and send SIGHUP",
		         owner->name, state == SPARE_EXPIRED ? "has expired" : "expires soon");
	else if (state != VALID)
		vmq_warn(owner->kind,
		         "%s: a further certificate of the chain %s. If it is a cross-signature or "
		         "an old copy, remove it from the file; otherwise renew it",
		         owner->name, state == SPARE_EXPIRED ? "has expired" : "expires soon");
}

static void
log_if_due(Owner *owner)
{
	State state = get_state(owner->expiry);

	if (state == owner->logged && vmq_now_ms() - owner->logged_ms < DAY_S * INT64_C(1000))
		return;
	owner->logged = state;
	owner->logged_ms = vmq_now_ms();
	log_state(owner, state);
}

/* `verifier` is the context whose client_ca or crl this is, or NULL. */
static void
add(const char *kind, const char *name, const char *path, TlsExpiry expiry, Subject subject,
    const SSL_CTX *verifier)
{
	Owner owner = {g_strdup(kind), g_strdup(name), g_strdup(path), expiry, subject};

	owner.is_optional = verifier != NULL &&
	                    !(SSL_CTX_get_verify_mode(verifier) & SSL_VERIFY_FAIL_IF_NO_PEER_CERT);
	if (!is_config_check) {
		owner.read_ms = vmq_now_ms();
		log_if_due(&owner);
	} else if (get_state(expiry) >= EXPIRED) {
		log_state(&owner, get_state(expiry));
	}
	owners = g_slist_append(owners, g_memdup2(&owner, sizeof(owner)));
}

void
vmq_certificates_add(const char *kind, const char *name, const VmqTls *tls)
{
	if (tls != NULL && tls->expiry.needed_s != INT64_MAX)
		add(kind, name, NULL, tls->expiry, OWN_CHAIN, NULL);
	if (tls != NULL && tls->client_ca.needed_s != INT64_MAX)
		add(kind, name, NULL, tls->client_ca, CLIENT_CA, tls->ssl->pdata[0]);
	if (tls != NULL && tls->revocations->len > 0)
		add(kind, name, NULL, tls->crl, CRL, tls->ssl->pdata[0]);
}

/* The owner reports a file that cannot be used, when it connects. */
void
vmq_certificates_add_file(const char *kind, const char *name, const char *path)
{
	TlsExpiry expiry;

	if (path != NULL && tls_expiry_read_file(path, &expiry))
		add(kind, name, path, expiry, OWN_CHAIN, NULL);
}

void
vmq_certificates_remove(const char *kind)
{
	for (GSList *link = owners, *next; link != NULL; link = next) {
		Owner *owner = link->data;

		next = link->next;
		if (kind != NULL && !g_str_equal(owner->kind, kind))
			continue;
		owners = g_slist_delete_link(owners, link);
		g_free(owner->kind);
		g_free(owner->name);
		g_free(owner->path);
		g_free(owner);
	}
}

bool
certificates_get(unsigned i, CertificateInfo *info)
{
	const Owner *owner = g_slist_nth_data(owners, i);

	if (owner != NULL)
		*info = (CertificateInfo){owner->kind,
		                          owner->name,
		                          tls_expiry_get_left_s(owner->expiry),
		                          tls_expiry_get_alert_s(owner->expiry),
		                          owner->subject == CLIENT_CA,
		                          get_state(owner->expiry) == NOT_YET_VALID};
	return owner != NULL;
}

void
certificates_begin_config_check(void)
{
	is_config_check = true;
}

bool
certificates_is_config_check(void)
{
	return is_config_check;
}

void
certificates_check(void)
{
	for (const GSList *link = owners; link != NULL; link = link->next) {
		Owner *owner = link->data;

		if (owner->path != NULL && get_state(owner->expiry) != VALID &&
		    vmq_now_ms() - owner->read_ms >= REREAD_MS) {
			owner->read_ms = vmq_now_ms();
			tls_expiry_read_file(owner->path, &owner->expiry);
		}
		log_if_due(owner);
	}
}
