# vibemqd.yaml - configuration of vibemqd(8), described in vibemqd.yaml(5)
#
# Without options, only programs on this machine can connect, at port 1883.
# /usr/share/doc/vibemqd/examples/vibemqd.yaml shows the options with their defaults.
#
# Write your options here, or in a file in conf.d. Those files are merged into this one, in the order
# of their names.
#
# "vibemqd --check-config -c /etc/vibemq/vibemqd.yaml" checks all these files, and
# "systemctl reload vibemqd" applies them.
