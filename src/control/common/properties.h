/* SPDX-License-Identifier: Apache-2.0 */
/* properties.h - adds the properties of a message to a JSON line of a command's answer */
#pragma once

#include <vibemq/control.h>

/* `rest` has the encoded properties. The members are named like the arguments of "publish". */
void properties_put(VmqAnswer *answer, VmqBytes rest);

/*
 * For the copy that an export has of a message (<vibemq/tap.h>), whose properties are in `rest`.
 * Adds the publisher, the QoS, the retain flag and the properties of the original message. Does
 * nothing unless the request asks for payloads.
 */
void properties_put_original(const VmqRequest *request, VmqAnswer *answer, VmqBytes rest);
