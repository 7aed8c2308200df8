# acl.yaml - the topics that each user may publish and subscribe to; see vibemq-auth(7)
#
# Name this file in /etc/vibemq/vibemqd.yaml:
#
#     plugins:
#       - name: auth
#         users: /etc/vibemq/passwd
#         acl: /etc/vibemq/acl.yaml
#
# Write filters in quotes: in YAML, an unquoted # can begin a comment.

roles:
  # %c stands for the client id, %u for the user name.
  - name: sensor
    publish: ["sensors/%c/#"]
    subscribe: ["commands/%c/#"]

  - name: dashboard
    subscribe: ["sensors/#"]
    deny: ["sensors/+/secret/#"]      # overrides every grant, also of other roles

  - name: monitor
    subscribe: ["$SYS/#"]             # "#" does not match topics that begin with $

  - name: admin
    publish: ["#", "$SYS/#"]
    subscribe: ["#", "$SYS/#"]

  - name: own
    publish: ["users/%u/#"]
    subscribe: ["users/%u/#"]

  - name: public
    subscribe: ["public/#"]

users:
  - name: alice
    roles: [admin]
  - name: hall
    roles: [sensor]
  - name: wall
    roles: [dashboard, monitor]
  - prefix: meter-                    # every user name that begins like this
    roles: [sensor]

# Roles of every client with a user name, in addition to those above.
authenticated: [own, public]

# Roles of clients without a user name; they can connect only with `allow_anonymous: true`.
anonymous: [public]
