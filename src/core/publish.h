/* SPDX-License-Identifier: Apache-2.0 */
/*
 * publish.h - the publish path: every message enters here
 *
 * All messages are published with publish_submit(), also wills and those of peers and plugins.
 * Plugins may rewrite the message. Then it is retained if it has the RETAIN flag, and delivered to
 * every sink that the router finds.
 *
 * A message from another node is delivered to sinks of this node only. So a message crosses at most
 * one link, and cannot go round in circles.
 *
 * Threads: any worker, also from within a sink's deliver().
 */
#pragma once

#include "core/message/message.h"

/* Whether the plugins allow `client` to publish this message. Call it before publish_submit(). */
bool publish_is_allowed(const VmqDraft *draft, const VmqClient *client);

/* The topic must be valid. Returns the reason code for the publisher's acknowledgement. */
VmqReason publish_submit(const VmqDraft *draft);

/* The same for a message with QoS 2 whose packet identifier the journal has to keep. */
VmqReason publish_submit_once(const VmqDraft *draft);

/*
 * While this is true, the client says that it has sent the message before. If a full disk refuses it
 * again, subscribers do not get it again.
 */
void publish_set_resent(bool value);

/*
 * The publisher of this draft can wait. If the disk has no room for it, it has no effect, and the
 * result is VMQ_REASON_SERVER_BUSY. NULL ends that.
 */
void publish_set_patient(const VmqDraft *draft);

/*
 * Checks whether the journal has room for `stored`, which keeps `draft` for later. If not, the
 * result is that of publish_submit() on a full disk.
 */
VmqReason publish_check_room(const VmqDraft *draft, const VmqMsg *stored);

/* Whether publish_submit() would now refuse the draft because of a closed queue. That is counted. */
bool publish_is_closed(const VmqDraft *draft);

/*
 * The same as publish_submit() for a delayed message that is due. It was acknowledged long ago, so
 * no limit refuses it: if it cannot be retained, it is only delivered. The caller checks the disk.
 */
VmqReason publish_delayed(const VmqDraft *draft);

/* Whether that would refuse the message for its topic. */
VmqReason publish_check_topic(const VmqDraft *draft);

/*
 * The same as publish_submit() for a will. If it is retained, `draft->stamp` is when its client was here, and `newest`
 * as in retained_set_will(). If the will `is_kept`, the journal had it until now, and so has room
 * for it even if the disk is full. Another will that does not fit is published with QoS 0.
 */
VmqReason publish_will(const VmqDraft *draft, uint64_t newest, bool is_kept);

/*
 * The work that publishing has caused on this worker since it started, in steps: visits to nodes of
 * the router's tree, choices of members of shared groups, and deliveries.
 */
uint64_t publish_steps(void);
