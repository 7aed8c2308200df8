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

Set the audience of a provider's tokens:
Open the listeners of a plugin that only refuses:
List the sites of your web pages:
Say who may connect to a network listener:
  contrib/cluster/node1.yaml: {"- address: 0.0.0.0:1883": "- {address: '0.0.0.0:1883', allow_anonymous: true}"}
  contrib/docker/vibemqd.yaml: {"- address: 0.0.0.0:1883": "- {address: '0.0.0.0:1883', allow_anonymous: true}"}
Give the cluster a secret:
Remove restrictions that have no value:
Move plugins that decide before auth:
Write file for the shared object of a plugin:
Rebuild plugins that use deprecated names or ABI 3:
  headers: [vmq_held_new, vmq_held_free, vmq_held_add, vmq_held_has, vmq_held_is_empty, vmq_held_let_go, vmq_log_gate,
            VmqLogGate.next_us, VmqLogGate.held, vmq_retained_foreach, VmqConnect.kept, VmqConnect.forget]
"Remove sync: 1s from a cluster with a secret":
  options.yaml: {"sync: <always|1s>": "sync: <always|1s|1s>"}
Shorten a token_file of over 4 MiB, and a psk_file of over 256 MiB:
Save files as UTF-8 if the check refuses their encoding:
Write | before a query that has a -- comment:
Remove takeover_port:
  options.yaml: {"    takeover_port: 0\n": ""}
Omit cert_common_name before you rename a member to it:
Rename files and variables that were ignored:
Check the user names of a mount point with %u:
Move up entries of limits that never apply:
  options.yaml: {"client_id: backend": "client_id: archive"}
  options-digests.json: [limits.clients]  # by that edit
Save the cluster's secret as plain UTF-8:
Repair the rules that the check names:
Tell the image vibemq who may connect:
Let VIBEMQ_ALLOW_ANONYMOUS agree with mosquitto.conf:
Check WebSocket listeners behind a local proxy:
Give the console a login or a token:
Name the roles of new users:
Repeat the denials when you change a role:
Decide whether a new password disconnects:
Turn hide_outages off if your clients need reason codes:
  defaults-digests.json: [limits.hide_outages]
  hosts-digests.json: [limits.hide_outages]
Check who uses topics below $delayed:
Write ->> within a topic, key or header:
Mount a tmpfs to keep the image in memory:
Watch the dead letters of bridges:
Discard the queue of a removed bridge yourself:
End a durable group with kick:
Check the claim acl in your tokens:
Expect more requests at rights_url:
Keep an old authority until its devices have new certificates:
Expect "unknown" from may-publish and may-subscribe:
Use --json in scripts that read vibemqctl:
Write timeline for the events:
Wait 15 seconds before you check that the nodes agree:
  options-digests.json: [status.password_files, status.acl_files]
  defaults-digests.json: [status.password_files, status.acl_files]
  hosts-digests.json: [status.password_files, status.acl_files]
Rename a plugin's command auth or auth-status:
Drop --acl from calls of mosquitto2vibemq:
  names.txt: [flag mosquitto2vibemq --acl]
Check a broker that uses most of its memory:
Replace four deprecated metrics:
  names.txt: [metric vibemq_held_back_total, metric vibemq_held_up_total, metric vibemq_workers_impatient_total,
              metric vibemq_workers_turning]
Read first_expires_s to watch all TLS files:
Send plain JSON to the control socket:
Set podSecurityContext to the IDs that you want:
Keep an edited vibemqd.yaml:
Move your own topics out of $receipts:
Count publishes in the audit log by their outcome:
Wait for a reload in scripts:
Start all seeds of a new cluster:
Stop all nodes if they are older than 0.9.1:
