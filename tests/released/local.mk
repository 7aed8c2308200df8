# tests/released: what worked with a release still works; see README.md there

EXTRA_DIST += tests/released/README.md tests/released/archives.py tests/released/bridged.py \
	tests/released/contents.py tests/released/operations.py tests/released/releases.py \
	tests/released/settings.py tests/released/steps.py tests/released/subscriber.c \
	tests/released/upgrade-steps.yaml tests/released/upgrade.py
EXTRA_DIST += tests/released/881887f tests/released/backup-1 tests/released/backup-2 tests/released/remains-1 tests/released/19ab206 \
	tests/released/d3cf355 tests/released/01b66f0 tests/released/5979615 \
	tests/released/9e64c0f8 tests/released/0b1a7578 tests/released/a9b1fecd \
	tests/released/b74f9bee tests/released/ca54bcd7 tests/released/75b572f7 tests/released/delayed-1 \
	tests/released/copies-1 tests/released/bf667511
