# homeassistant.yaml - settings with which Home Assistant, Zigbee2MQTT and ESPHome work
#
# Copy this file to /etc/vibemq/conf.d, and acl.yaml to /etc/vibemq; see README.md.

# All machines in the network can connect.
listeners:
  - address: 0.0.0.0:1883

plugins:
  - name: auth
    users: /etc/vibemq/passwd
    acl: /etc/vibemq/acl.yaml
  # Retained messages survive a restart. Home Assistant learns from them which devices there are.
  - name: persist

limits:
  # Zigbee2MQTT describes all its devices in one message.
  max_packet_size: 16MiB
