# Messages go to another broker, and its messages to clients here: vibemq-bridge(7). Remove the "#" from these lines,
# change them, and restart vibemqd.
#plugins:
#  - name: bridge
#    remotes:
#      - name: factory
#        address: mqtts://broker.example.org:8883
#        client_id: site1    # another one at each site
#        topics: [{ out: "site1/#" }, { in: "commands/#" }]
