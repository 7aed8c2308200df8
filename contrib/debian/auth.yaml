# Only users with a password may connect: vibemq-auth(7). "vibemq-passwd -c /etc/vibemq/passwd NAME" adds the first one.
# Then remove the "#" from these lines, and restart vibemqd. Without the line "users", add them with "vibemqctl user add";
# only those can log in at the console.
#plugins:
#  - name: auth
#    users: /etc/vibemq/passwd
