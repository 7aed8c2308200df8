# docs: the manual, one topic a page
manualdir = $(docdir)/docs
dist_manual_DATA =
dist_manual_DATA += docs/applications.md
dist_manual_DATA += docs/backups.md
dist_manual_DATA += docs/bridges.md
dist_manual_DATA += docs/clients.md
dist_manual_DATA += docs/exports.md
dist_manual_DATA += docs/guarantees.md
dist_manual_DATA += docs/installing.md
dist_manual_DATA += docs/kubernetes.md
dist_manual_DATA += docs/monitoring.md
dist_manual_DATA += docs/one-node.md
dist_manual_DATA += docs/performance.md
dist_manual_DATA += docs/proxies.md
dist_manual_DATA += docs/queues.md
dist_manual_DATA += docs/running-a-cluster.md
dist_manual_DATA += docs/sizing.md
dist_manual_DATA += docs/switching.md
dist_manual_DATA += docs/troubleshooting.md
dist_manual_DATA += docs/tutorial.md
dist_manual_DATA += docs/users-and-tls.md

# For those who change the code; not installed.
EXTRA_DIST += .github/CONTRIBUTING.md
EXTRA_DIST += docs/internals/access.md
EXTRA_DIST += docs/internals/back-pressure.md
EXTRA_DIST += docs/internals/backlogs.md
EXTRA_DIST += docs/internals/bridge.md
EXTRA_DIST += docs/internals/connections.md
EXTRA_DIST += docs/internals/exports.md
EXTRA_DIST += docs/internals/failover.md
EXTRA_DIST += docs/internals/health.md
EXTRA_DIST += docs/internals/journal.md
EXTRA_DIST += docs/internals/mosquitto-image.md
EXTRA_DIST += docs/internals/moves.md
EXTRA_DIST += docs/internals/queues.md
EXTRA_DIST += docs/internals/relay.md
