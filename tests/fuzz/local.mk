# tests/fuzz: one libFuzzer target for each decoder; the program is listed in the local.mk of the
# folder that it tests. Without --enable-fuzzers each is linked with replay.c instead of libFuzzer,
# and `make check` runs it over its corpus.
if FUZZERS
FUZZ_MAIN =
FUZZ_LINKING = $(AM_LDFLAGS) -fsanitize=fuzzer
else
FUZZ_MAIN = tests/fuzz/libreplay.la
FUZZ_LINKING = $(AM_LDFLAGS) $(NO_LTO)
endif
EXTRA_LTLIBRARIES += tests/fuzz/libreplay.la
tests_fuzz_libreplay_la_SOURCES = tests/fuzz/replay.c

# The inputs of each target are packed into one archive; `./dev fuzz --pack` writes it. The build
# unpacks them into the folder corpus of the build tree.
FUZZ_CORPORA = \
	tests/fuzz/corpus/acl.tar.xz \
	tests/fuzz/corpus/catalog.tar.xz \
	tests/fuzz/corpus/backup.tar.xz \
	tests/fuzz/corpus/base64.tar.xz \
	tests/fuzz/corpus/block.tar.xz \
	tests/fuzz/corpus/envelope.tar.xz \
	tests/fuzz/corpus/body.tar.xz \
	tests/fuzz/corpus/emqx.tar.xz \
	tests/fuzz/corpus/form.tar.xz \
	tests/fuzz/corpus/frame.tar.xz \
	tests/fuzz/corpus/gossip.tar.xz \
	tests/fuzz/corpus/history.tar.xz \
	tests/fuzz/corpus/http.tar.xz \
	tests/fuzz/corpus/json.tar.xz \
	tests/fuzz/corpus/jwt.tar.xz \
	tests/fuzz/corpus/line.tar.xz \
	tests/fuzz/corpus/login.tar.xz \
	tests/fuzz/corpus/map.tar.xz \
	tests/fuzz/corpus/mqtt.tar.xz \
	tests/fuzz/corpus/passwd.tar.xz \
	tests/fuzz/corpus/proxy.tar.xz \
	tests/fuzz/corpus/recall.tar.xz \
	tests/fuzz/corpus/record.tar.xz \
	tests/fuzz/corpus/scram.tar.xz \
	tests/fuzz/corpus/segment_message.tar.xz \
	tests/fuzz/corpus/text.tar.xz \
	tests/fuzz/corpus/toml.tar.xz \
	tests/fuzz/corpus/topic.tar.xz \
	tests/fuzz/corpus/verdict.tar.xz \
	tests/fuzz/corpus/wal.tar.xz \
	tests/fuzz/corpus/websocket.tar.xz \
	tests/fuzz/corpus/yaml.tar.xz
EXTRA_DIST += $(FUZZ_CORPORA)
check_DATA += corpus/unpacked
corpus/unpacked: $(FUZZ_CORPORA)
	$(AM_V_GEN)$(MKDIR_P) corpus && \
	for archive in $^; do tar -xJf "$$archive" -C corpus || exit 1; done && touch $@
