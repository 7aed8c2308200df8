# What the last release accepted, and this version does not. There is one entry for each step under "Before you upgrade"
# in NEWS, with the title of that step. If a recorded file of the release shows the difference, name it below the title:
#
#   Title of a step that no recorded file shows:
#   Title of another step:
#     options.yaml: {"old text": "new text"}        # the edit that the step demands; the old text must occur once
#     contrib/docker/vibemqd.yaml: {"old": "new"}   # the same for a configuration in source.tar.xz
#     defaults-digests.json: [limits.max_inflight]  # what is gone or has changed; README.md lists these files
#
# A test fails for an edit without which the configuration is valid, and for a listed item that has not changed.

Stop all nodes if they are older than 0.10.0:

Install ISA-L before you build from source:
Expect a warning about max_delayed_messages during the upgrade:
  defaults-digests.json: [limits.max_delayed_messages]
  hosts-digests.json: [limits.max_delayed_messages]
Expect dead letters from shared subscriptions that end:
Let publishers repeat a command that is refused with "Quota exceeded":
Give each node of a cluster a memory limit of at least 200 MiB, or a container of 256 MiB:
Set all_topics if you have roles, and clients that log in in another way:
Set client_id in each bridge:
  options.yaml: {"{name: second,": "{name: second, client_id: b.second,"}
  defaults.yaml:
    '- {address: "mqtt:': '- {client_id: a, address: "mqtt:'
    "{name: empty,": "{name: empty, client_id: b,"
    "{name: half,": "{name: half, client_id: c,"
  hosts.yaml:
    '- {address: "mqtt:': '- {client_id: a, address: "mqtt:'
    "{name: empty,": "{name: empty, client_id: b,"
    "{name: half,": "{name: half, client_id: c,"
  defaults-digests.json: ["bridge.127.83.0.1:11883", bridge.empty, bridge.half]
  hosts-digests.json: ["bridge.::ffff:7f53:1:11883", bridge.empty, bridge.half]
Set audience where keys is a URL:
Write check_passwordless and send_group where the log has warned of them:
  options.yaml: {"send_group: <true|false>": "send_group: <true|false>\n              check_passwordless: true"}
Add read to HTTP tokens that have publish and payloads, if they need it:
Correct the items of websocket.origins that can never match:
Add the plugin auth or allow_anonymous to a loopback WebSocket listener behind a proxy:
Expect disconnects when a key or a row of PostgreSQL is removed:
Pass correlation_data to request for devices with MQTT 3:
Expect 503 from lists of sessions while a node is missing:
Resend dead letters before you withdraw their topics, if you need them:
Add --retain to dead-letters resend if a rule should retain the results:
Expect a retained value twice with QoS 0:
Write a Response Topic as the publisher's own broker names it:
Keep the plugin bridge until its last bridge is removed:
Keep an HTTP token until its delayed messages are due:
