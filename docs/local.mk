# docs: the manual, one topic a page
manualdir = $(docdir)/docs
dist_manual_DATA =
dist_manual_DATA += docs/performance.md
dist_manual_DATA += docs/sizing.md
dist_manual_DATA += docs/guarantees.md
dist_manual_DATA += docs/running-a-cluster.md
dist_manual_DATA += docs/internals-failover.md
dist_manual_DATA += docs/from-mosquitto.md
dist_manual_DATA += docs/from-vibemq.md
dist_manual_DATA += docs/internals-journal.md
dist_manual_DATA += docs/internals-moves.md
dist_manual_DATA += docs/troubleshooting.md
dist_manual_DATA += docs/users-and-tls.md
dist_manual_DATA += docs/backups.md
dist_manual_DATA += docs/kubernetes.md
dist_manual_DATA += docs/glossary.md
dist_manual_DATA += docs/internals-cluster-bounds.md
