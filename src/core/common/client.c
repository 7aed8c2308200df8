/* SPDX-License-Identifier: Apache-2.0 */
/* client.c - a client as plugins see it */
#include "core/common/client.h"

#include <internal/logins.h>
#include <internal/rights_service.h>

const char *
vmq_client_get_id(const VmqClient *client)
{
	return client->id;
}

const char *
vmq_client_get_username(const VmqClient *client)
{
	return client->username;
}

const char *
vmq_client_get_address(const VmqClient *client)
{
	return client->address;
}

const char *
vmq_client_get_listener(const VmqClient *client)
{
	return client->listener;
}

uint8_t
vmq_client_get_protocol(const VmqClient *client)
{
	return client->protocol;
}

bool
vmq_client_is_certified(const VmqClient *client)
{
	return client->is_certified;
}

uint16_t
vmq_client_get_checked_by(const VmqClient *client)
{
	return client->checked_by;
}

bool
vmq_client_is_clean_start(const VmqClient *client)
{
	return client->clean_start;
}

void
vmq_client_set_narrowed(VmqConnect *connect)
{
	((VmqClient *) connect->client)->is_narrowed = true;
}

void
vmq_client_set_verified_name(VmqConnect *connect, const char *name)
{
	connect->username = name;
	((VmqClient *) connect->client)->has_verified_name = true;
}

const char *
vmq_client_get_mount(const VmqClient *client)
{
	return client->mount != NULL ? client->mount : "";
}

void
vmq_client_set_hash_digest(VmqConnect *connect, uint32_t digest)
{
	((VmqClient *) connect->client)->hash_digest = digest;
}

uint32_t
vmq_client_get_hash_digest(const VmqClient *client)
{
	return client->hash_digest;
}

void
vmq_client_keep_login(VmqConnect *connect, VmqKeptLogin *login)
{
	g_assert(connect->client->login == NULL);
	((VmqClient *) connect->client)->login = login;
}

VmqKeptLogin *
vmq_client_get_kept_login(const VmqClient *client)
{
	return client->login;
}

const void *
vmq_client_get_data(const VmqClient *client)
{
	return client->data;
}

void
vmq_client_keep_will(const VmqClient *client)
{
	((VmqClient *) client)->keeps_will = true;
}

uint32_t
vmq_client_get_connect_size(const VmqClient *client)
{
	return client->connect_size;
}
