/* SPDX-License-Identifier: Apache-2.0 */
/*
 * property.h - read the properties of a message: VmqDraft.properties or vmq_msg_get_properties()
 *
 * Threads: any.
 * Memory:  names and values point into the properties that they were read from.
 */
#pragma once

#include <vibemq/types.h>

G_BEGIN_DECLS

/* The Message Expiry Interval is not among these, but in VmqDraft.expiry_s. */
typedef enum {
	VMQ_PROPERTY_PAYLOAD_FORMAT = 1,
	VMQ_PROPERTY_CONTENT_TYPE = 3,
	VMQ_PROPERTY_RESPONSE_TOPIC = 8,
	VMQ_PROPERTY_CORRELATION_DATA = 9,
	VMQ_PROPERTY_USER = 38,
} VmqPropertyId;

typedef struct {
	VmqPropertyId id;
	uint32_t      number; /* of the Payload Format Indicator: 1 for UTF-8, else 0 */
	VmqBytes      name;   /* of a User Property */
	VmqBytes      value;  /* of all but the Payload Format Indicator */
} VmqProperty;

/* Reads the first property of *rest, and removes it from there. Returns false at the end. */
VMQ_EXPORT bool vmq_property_next(VmqBytes *rest, VmqProperty *property);

/* Find the first property with this identifier, or User Property with this name. False: none. */
VMQ_EXPORT bool vmq_property_find(VmqBytes properties, VmqPropertyId id, VmqProperty *property);
VMQ_EXPORT bool vmq_property_find_user(VmqBytes properties, const char *name, VmqBytes *value);

G_END_DECLS
