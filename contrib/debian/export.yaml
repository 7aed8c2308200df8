# Messages go to databases, web services and Kafka: vibemq-export(7). Remove the "#" from these lines, change them,
# and restart vibemqd.
#plugins:
#  - name: export
#    to:
#      - name: history
#        topics: ["sensors/#"]
#        postgresql: "postgresql://vibemq@/iot"
