# tests/released: what worked with a release still works; see README.md there

EXTRA_DIST += tests/released/README.md tests/released/releases.py tests/released/renamed.c
EXTRA_DIST += tests/released/9fd5fe8/names.txt tests/released/9fd5fe8/options.yaml \
	tests/released/9fd5fe8/source.tar.xz
EXTRA_DIST += tests/released/881887f/names.txt tests/released/881887f/options.yaml \
	tests/released/881887f/source.tar.xz tests/released/881887f/cluster.tar.xz \
	tests/released/881887f/node.tar.xz tests/released/881887f/stand-in.tar.xz
EXTRA_DIST += tests/released/backup-1/backup.xz
EXTRA_DIST += tests/released/19ab206 tests/released/upgrade.py
EXTRA_DIST += tests/released/d3cf355 tests/released/contents.py
EXTRA_DIST += tests/released/01b66f0 tests/released/operations.py
EXTRA_DIST += tests/released/5979615
EXTRA_DIST += tests/released/9e64c0f8
EXTRA_DIST += tests/released/0b1a7578
EXTRA_DIST += tests/released/a9b1fecd tests/released/archives.py
EXTRA_DIST += tests/released/b74f9bee tests/released/settings.py tests/released/bridged.py
EXTRA_DIST += tests/released/ca54bcd7 tests/released/subscriber.c
EXTRA_DIST += tests/released/75b572f7
