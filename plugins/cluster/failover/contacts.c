/* SPDX-License-Identifier: Apache-2.0 */
/* contacts.c - the links over which the agents of the nodes talk */
#include "failover/contacts.h"

#include "link/protection.h"

#include <vibemq/log.h>

/* contacts_send() refuses more journal data while this many bytes of it wait on the link. */
#define BULK_BYTES ((size_t) 256 * 1024)

#define REDIAL_MS 300

/* A dial times out after DIAL_MS. Each failure doubles that, up to DIAL_DOUBLINGS times. */
#define DIAL_MS        1500
#define DIAL_DOUBLINGS 2

/* A process that is not in the map is forgotten after this many failed dials. */
#define MAX_FAILED 3

/* A link is replaced when it has been silent for this many ack_timeouts. */
#define SILENT_FOR 3

#define CAP_ADDRESS "at"
#define CAP_TIME    "now" /* the accepting node's clock, in seconds since 1970 */

#define CLOCK_DIFFERENCE_S 5

typedef struct {
	Contacts *all;
	uint64_t  process;
	char     *name, *address;
	Link     *dialling, *dialled, *accepted; /* `dialling` is not up yet */
	Link     *best;                          /* the newer of the links that are up; or NULL */
	int64_t   heard_ms, dial_ms;
	unsigned  n_failed;

	/* Journal bytes queued on `best`; reset to 0 once link_get_sent() reaches `bulk_end`. */
	uint64_t bulk_bytes, bulk_end;
} Contact;

struct Contacts {
	Cluster              *cluster;
	uint64_t              process;
	int64_t               silence_ms;
	const ContactsEvents *events;
	void                 *data;
	LinkConfig            config;
	NodeAddress           address; /* of this node, as its links have announced it */
	GPtrArray            *contacts;
	GHashTable           *by_process;
	GByteArray           *frame;
};

static Contact *
find(const Contacts *all, uint64_t process)
{
	return g_hash_table_lookup(all->by_process, &process);
}

static Contact *
find_or_add(Contacts *all, uint64_t process, const char *name, const char *address)
{
	Contact *contact = find(all, process);

	if (contact == NULL) {
		contact = g_new0(Contact, 1);
		contact->all = all;
		contact->process = process;
		contact->name = g_strdup(name);
		g_ptr_array_add(all->contacts, contact);
		g_hash_table_insert(all->by_process, &contact->process, contact);
	}
	if (contact->best == NULL && g_strcmp0(contact->address, address) != 0) {
		g_free(contact->address);
		contact->address = g_strdup(address);
	}
	return contact;
}

static void
free_contact(void *data)
{
	Contact *contact = data;

	g_hash_table_remove(contact->all->by_process, &contact->process);
	link_free(contact->dialling);
	link_free(contact->dialled);
	link_free(contact->accepted);
	g_free(contact->name);
	g_free(contact->address);
	g_free(contact);
}

/* Builds the configuration anew for each link, as this node's address may change. */
static const LinkConfig *
get_config(Contacts *all)
{
	char address[NODE_ADDRESS_BYTES];

	node_address_format(&all->address, address);

	g_autofree char *caps = g_strdup_printf("1 " CLUSTER_CAP_AGENT "=%" G_GINT64_MODIFIER
	                                        "x " CAP_ADDRESS "=%s",
	                                        all->process, address);

	all->config = all->cluster->link;
	all->config.caps = g_intern_string(caps);
	return &all->config;
}

/* ---- links that are up ---- */

static void
close_link(Contact *contact, Link *link)
{
	if (link == NULL)
		return;
	if (link == contact->dialled)
		contact->dialled = NULL;
	else
		contact->accepted = NULL;
	link_free(link);
	contact->best = contact->dialled != NULL ? contact->dialled : contact->accepted;
	contact->bulk_end = 0;
	if (contact->best != NULL)
		return;
	contact->dial_ms = 0;
	contact->all->events->on_down(contact->all->data, contact->process, false);
}

static void
on_down(Link *link, const char *why, void *data)
{
	vmq_debug("cluster", "the link to the agent of %s is down: %s",
	          ((const Contact *) data)->name, why);
	close_link(data, link);
}

static void
on_frame(Link *link, const Frame *frame, void *data)
{
	Contact        *contact = data;
	const Contacts *all = contact->all;

	(void) link;
	contact->heard_ms = vmq_now_ms();
	if (frame->type == FRAME_AGENT &&
	    !all->events->on_message(all->data, contact->process, frame->payload))
		vmq_warn_limited(
			60000, "cluster",
			"node %s has sent a malformed message about the cluster map, which "
			"is ignored: check its version",
			contact->name);
}

static void
on_drained(Link *link, void *data)
{
	const Contact *contact = data;

	(void) link;
	contact->all->events->on_drained(contact->all->data, contact->process);
}

static const LinkEvents up_events = {
	.on_frame = on_frame, .on_drained = on_drained, .on_down = on_down};

/* Starts to use a link that is up, or frees it if the peer is not another authenticated agent. */
static void
use_link(Contacts *all, Link *link, bool is_dialled)
{
	uint64_t         process = link_get_number(link, CLUSTER_CAP_AGENT);
	g_autofree char *address = link_get_value(link, CAP_ADDRESS);

	if (process == 0 || process == all->process || address == NULL ||
	    !link_is_authentic(link)) {
		link_free(link);
		return;
	}

	Contact *contact = find_or_add(all, process, link_get_node_id(link), address);
	Link   **place = is_dialled ? &contact->dialled : &contact->accepted;

	link_free(*place);
	*place = contact->best = link;
	contact->bulk_end = 0;
	g_free(contact->address);
	contact->address = g_steal_pointer(&address);
	contact->heard_ms = vmq_now_ms();
	contact->n_failed = 0;
	link_set_events(link, &up_events, contact);
	all->events->on_up(all->data, process);
}

/* ---- links that others dial ---- */

static void
on_accepted_up(Link *link, void *all)
{
	use_link(all, link, false);
}

/* Only on_up is needed, as contacts_accept() gets a link at the very end of its handshake. */
static const LinkEvents accepting_events = {.on_up = on_accepted_up};

void
contacts_accept(Contacts *all, Link *link)
{
	link_set_config(link, get_config(all));
	link_set_number(link, CAP_TIME, (uint64_t) g_get_real_time() / G_USEC_PER_SEC);
	link_set_events(link, &accepting_events, all);
}

/* ---- links that this node dials ---- */

static void
note_failure(Contact *contact, bool has_ended)
{
	contact->n_failed++;
	contact->dial_ms = vmq_now_ms() + REDIAL_MS;
	if (contact->best == NULL)
		contact->all->events->on_down(contact->all->data, contact->process, has_ended);
}

/* Warns if the peer's clock differs, since nodes exchange expiry times as absolute times. */
static void
check_clock(const Link *link)
{
	uint64_t time_s = link_get_number(link, CAP_TIME);
	int64_t  ahead_s = (int64_t) MIN(time_s, INT64_MAX) - g_get_real_time() / G_USEC_PER_SEC;

	if (time_s != 0 && ABS(ahead_s) >= CLOCK_DIFFERENCE_S)
		vmq_warn_limited(60000, "cluster",
		                 "the clock of peer %s is %" G_GINT64_FORMAT
		                 " s %s that of this node: sessions and messages that change "
		                 "nodes can expire at the wrong time, and so can delays of wills",
		                 link_get_node_id(link), ABS(ahead_s),
		                 ahead_s > 0 ? "ahead of" : "behind");
}

static void
on_dialled_up(Link *link, void *data)
{
	Contact *contact = data;

	contact->dialling = NULL;
	check_clock(link);
	if (link_get_number(link, CLUSTER_CAP_AGENT) != contact->process)
		note_failure(contact, true);
	use_link(contact->all, link, true);
}

static void
on_dial_failed(Link *link, const char *why, void *data)
{
	Contact *contact = data;
	bool     has_ended = link_was_refused(link);

	if (contact->n_failed == 0)
		vmq_debug("cluster", "the agent of %s cannot be dialled at %s: %s", contact->name,
		          contact->address, why);
	g_clear_pointer(&contact->dialling, link_free);
	note_failure(contact, has_ended);
}

static const LinkEvents dialling_events = {.on_up = on_dialled_up, .on_down = on_dial_failed};

static void
dial(Contact *contact)
{
	Contacts *all = contact->all;
	VmqTls   *tls = protection_new_tls(all->cluster->protection, contact->name);

	contact->dial_ms = vmq_now_ms() + (DIAL_MS << MIN(contact->n_failed, DIAL_DOUBLINGS));
	contact->dialling =
		link_dial(contact->address, tls, get_config(all), &dialling_events, contact, NULL);
	vmq_tls_free(tls);
	if (contact->dialling == NULL)
		note_failure(contact, false);
}

void
contacts_meet(Contacts *all, uint64_t process, const char *name, const char *address)
{
	Contact *contact =
		process != all->process ? find_or_add(all, process, name, address) : NULL;

	if (contact != NULL && contact->best == NULL && contact->dialling == NULL &&
	    contact->dial_ms == 0)
		dial(contact);
}

/* Closes silent links, ends overdue dials, and redials. Returns false to forget the contact. */
static bool
tend(Contact *contact)
{
	const Contacts *all = contact->all;
	int64_t         now_ms = vmq_now_ms();

	if (contact->best != NULL && now_ms - contact->heard_ms >= all->silence_ms) {
		close_link(contact, contact->dialled);
		close_link(contact, contact->accepted);
	}
	if (contact->dialling != NULL && now_ms >= contact->dial_ms) {
		g_clear_pointer(&contact->dialling, link_free);
		note_failure(contact, false);
		contact->dial_ms = now_ms;
	}
	if (contact->best != NULL || contact->dialling != NULL || now_ms < contact->dial_ms)
		return true;
	if (contact->n_failed >= MAX_FAILED && !all->events->is_needed(all->data, contact->process))
		return false;
	dial(contact);
	return true;
}

/* A peer keeps the address that a link has announced, so a new address needs new links. */
static void
announce_address(Contacts *all)
{
	all->address = all->cluster->peer_address.address;
	for (guint i = 0; i < all->contacts->len; i++) {
		Contact *contact = all->contacts->pdata[i];

		g_clear_pointer(&contact->dialling, link_free);
		close_link(contact, contact->dialled);
		close_link(contact, contact->accepted);
		contact->dial_ms = 0;
	}
}

void
contacts_tick(Contacts *all)
{
	if (!node_address_equal(&all->address, &all->cluster->peer_address.address))
		announce_address(all);
	for (guint i = all->contacts->len; i-- > 0;)
		if (!tend(all->contacts->pdata[i]))
			g_ptr_array_remove_index_fast(all->contacts, i);
}

void
contacts_renew(Contacts *all)
{
	const Protection *protection = all->cluster->protection;

	for (guint i = 0; i < all->contacts->len; i++) {
		Contact *contact = all->contacts->pdata[i];

		if (contact->dialled != NULL &&
		    !protection_allows(protection, contact->dialled, true))
			close_link(contact, contact->dialled);
		if (contact->accepted != NULL &&
		    !protection_allows(protection, contact->accepted, false))
			close_link(contact, contact->accepted);
	}
}

/* ---- messages ---- */

bool
contacts_send(Contacts *all, uint64_t process, VmqBytes message, bool is_bulk)
{
	Contact *contact = find(all, process);

	if (contact == NULL || contact->best == NULL)
		return false;
	if (link_get_sent(contact->best) >= contact->bulk_end)
		contact->bulk_bytes = 0;

	/* BULK_BYTES counts only journal data, so that queued segments do not delay the journal. */
	size_t unsent = link_get_unsent(contact->best);

	if (unsent >= all->cluster->max_unsent_bytes + 2 * BULK_BYTES ||
	    (is_bulk && MIN(unsent, contact->bulk_bytes) >= BULK_BYTES))
		return false;
	g_byte_array_set_size(all->frame, 0);
	frame_put_agent(all->frame, message);
	link_send(contact->best, all->frame);
	if (is_bulk) {
		contact->bulk_bytes += all->frame->len;
		contact->bulk_end = link_get_sent(contact->best) + link_get_unsent(contact->best);
	}
	return true;
}

const char *
contacts_get_address(const Contacts *all, uint64_t process)
{
	const Contact *contact = find(all, process);

	return contact != NULL && contact->best != NULL ? contact->address : NULL;
}

/* ---- start and end ---- */

Contacts *
contacts_new(Cluster *cluster, uint64_t process, int64_t ack_timeout_ms,
             const ContactsEvents *events, void *data)
{
	Contacts *all = g_new0(Contacts, 1);

	all->cluster = cluster;
	all->process = process;
	all->address = cluster->peer_address.address;
	all->silence_ms = SILENT_FOR * ack_timeout_ms;
	all->events = events;
	all->data = data;
	all->contacts = g_ptr_array_new_with_free_func(free_contact);
	all->by_process = g_hash_table_new(g_int64_hash, g_int64_equal);
	all->frame = g_byte_array_new();
	return all;
}

void
contacts_free(Contacts *all)
{
	if (all == NULL)
		return;
	g_ptr_array_unref(all->contacts);
	g_hash_table_unref(all->by_process);
	g_byte_array_unref(all->frame);
	g_free(all);
}
