/* SPDX-License-Identifier: Apache-2.0 */
/* connection.c - asks the broker at its control socket, and reads the lines of the answer */
#include "tools/ctl/connection.h"

#include <errno.h>
#include <internal/json_tree.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <sys/un.h>
#include <unistd.h>

/* The version of the answers that this program understands. */
#define FORMAT 1

struct Connection {
	FILE       *stream;
	JsonNode   *tree; /* of `line` */
	char       *line;
	size_t      room; /* of `line` */
};

static const char *
get_advice(int status)
{
	switch (status) {
	case EACCES:
		return "; members of the group vibemq may use it, and root";
	case ENOENT:
	case ECONNREFUSED:
		return "; is vibemqd running, and does its configuration have another control "
		       "path?";
	default:
		return "";
	}
}

Connection *
connection_open(const char *path, GError **error)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	int                fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);

	if (strlen(path) >= sizeof(address.sun_path))
		errno = ENAMETOOLONG;
	else
		g_strlcpy(address.sun_path, path, sizeof(address.sun_path));
	if (fd < 0 || address.sun_path[0] == '\0' ||
	    connect(fd, (const struct sockaddr *) &address, sizeof(address)) != 0) {
		int status = errno;

		g_set_error(error, G_FILE_ERROR, (int) g_file_error_from_errno(status),
		            "cannot connect to %s: %s%s", path, g_strerror(status),
		            get_advice(status));
		if (fd >= 0)
			close(fd);
		return NULL;
	}

	Connection *connection = g_new0(Connection, 1);

	connection->stream = fdopen(fd, "r+");
	return connection;
}

void
connection_close(Connection *connection)
{
	if (connection == NULL)
		return;
	fclose(connection->stream);
	g_clear_pointer(&connection->tree, json_node_unref);
	free(connection->line);
	g_free(connection);
}

void
connection_set_timeout(Connection *connection, unsigned timeout_s)
{
	struct timeval timeout = {.tv_sec = timeout_s};

	setsockopt(fileno(connection->stream), SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof(timeout));
	setsockopt(fileno(connection->stream), SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof(timeout));
}

static void
set_lost(const Connection *connection, GError **error)
{
	g_set_error_literal(error, G_FILE_ERROR, G_FILE_ERROR_PIPE,
	                    ferror(connection->stream) && errno == EAGAIN
	                            ? "the broker, or a node that it has asked, does not answer"
	                            : "the broker has closed the connection");
}

bool
connection_ask(Connection *connection, JsonObject *request, GError **error)
{
	g_autoptr(JsonNode) node = json_node_init_object(json_node_alloc(), request);
	g_autofree char *text = json_to_string(node, FALSE);

	/* Between reading and writing a stream has to be told so. */
	fseek(connection->stream, 0, SEEK_CUR);
	if (fprintf(connection->stream, "%s\n", text) > 0 && fflush(connection->stream) == 0)
		return true;
	set_lost(connection, error);
	return false;
}

JsonObject *
connection_read(Connection *connection, const char **text, GError **error)
{
	JsonNode *node;

	if (getline(&connection->line, &connection->room, connection->stream) < 0) {
		set_lost(connection, error);
		return NULL;
	}
	g_clear_pointer(&connection->tree, json_node_unref);
	node = connection->tree = json_tree_read(vmq_bytes(connection->line), NULL);
	if (node == NULL || !JSON_NODE_HOLDS_OBJECT(node) ||
	    !json_object_has_member(json_node_get_object(node), "type")) {
		g_set_error_literal(error, G_FILE_ERROR, G_FILE_ERROR_INVAL,
		                    "the answer is not one of vibemqd");
		return NULL;
	}

	JsonObject *line = json_node_get_object(node);

	if (text != NULL)
		*text = connection->line;
	if (!g_str_equal(json_object_get_string_member(line, "type"), "end"))
		return line;
	if (json_object_get_int_member_with_default(line, "format", 0) != FORMAT)
		g_set_error_literal(error, G_FILE_ERROR, G_FILE_ERROR_INVAL,
		                    "vibemqd is of another version: use the vibemqctl that came "
		                    "with it");
	return NULL;
}
