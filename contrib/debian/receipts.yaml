# The broker says what became of each command: vibemq-receipts(7). Remove the "#" from these lines, change them,
# and restart vibemqd.
#plugins:
#  - name: receipts
#    topics: ["cmd/#"]
