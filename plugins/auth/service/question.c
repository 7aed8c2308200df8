/* SPDX-License-Identifier: Apache-2.0 */
/* question.c - copies and compares the questions to a service */
#include "service/question.h"

#include "common/wipe.h"

#include <vibemq/hash.h>

void
question_clear(Question *question)
{
	g_free(question->client_id);
	g_free(question->username);
	g_free(question->address);
	g_free(question->mount);
	g_free(question->attributes);
	g_free(question->subject);
	g_free(question->common_name);
	g_free((char *) question->about.topic);
	wipe_free(question->password);
	wipe_free(question->name_token);
}

void
question_free(void *question)
{
	question_clear(question);
	g_free(question);
}

char *
question_name_user(const Question *question)
{
	return g_strconcat(question->mount, "#", question->username, NULL);
}

void
question_copy(Question *to, const Question *from)
{
	question_clear(to);
	*to = (Question){
		.kind = from->kind,
		.client_id = g_strdup(from->client_id),
		.username = g_strdup(from->username),
		.name_token = g_strdup(from->name_token),
		.address = g_strdup(from->address),
		.about = {g_strdup(from->about.topic), from->about.qos, from->about.retain},
		.mount = g_strdup(from->mount),
		.attributes = g_strdup(from->attributes),
		.subject = g_strdup(from->subject),
		.common_name = g_strdup(from->common_name),
		.listener = from->listener,
		.was_granted = true};
}

guint
question_hash(const Question *question)
{
	return vmq_str_hash(question->client_id) * 31 + vmq_str_hash(question->about.topic) +
	       question->about.qos * 2u + question->about.retain;
}
