# plugins/auth: where users come from, and their rights; includes <vibemq/*.h> and base/json.h only
AUTH_CFLAGS = $(AM_CFLAGS) -D_GNU_SOURCE $(ARGON2_CFLAGS) $(CRYPTO_CFLAGS) $(CURL_CFLAGS) $(JSON_CFLAGS) $(XCRYPT_CFLAGS)
AUTH_LIBS = $(GLIB_LIBS) $(ARGON2_LIBS) $(SSL_LIBS) $(CRYPTO_LIBS) $(CURL_LIBS) $(JSON_LIBS) $(XCRYPT_LIBS) $(PQ_LIBS)

noinst_LTLIBRARIES += libauth.la
libauth_la_SOURCES = \
	plugins/auth/digests.c plugins/auth/digests.h \
	plugins/auth/accounts.c plugins/auth/accounts.h \
	plugins/auth/acl.c plugins/auth/acl.h \
	plugins/auth/acl_file.c plugins/auth/acl_file.h \
	plugins/auth/answers.c plugins/auth/answers.h plugins/auth/asker.c plugins/auth/asker.h \
	plugins/auth/approvals.c plugins/auth/approvals.h \
	plugins/auth/argon2_hash.c plugins/auth/argon2_hash.h \
	plugins/auth/base64.c plugins/auth/base64.h \
	plugins/auth/checks.c plugins/auth/checks.h \
	plugins/auth/claims.c plugins/auth/claims.h \
	plugins/auth/decoys.c plugins/auth/decoys.h \
	plugins/auth/denials.c plugins/auth/denials.h \
	plugins/auth/exchange.c plugins/auth/exchange.h \
	plugins/auth/fair_queue.c plugins/auth/fair_queue.h \
	plugins/auth/file.c plugins/auth/file.h \
	plugins/auth/filter.c plugins/auth/filter.h \
	plugins/auth/forms.c plugins/auth/forms.h \
	plugins/auth/generate.c plugins/auth/generate.h \
	plugins/auth/hash.c plugins/auth/hash.h \
	plugins/auth/http.c plugins/auth/http.h plugins/auth/http_rights.h \
	plugins/auth/http_options.c plugins/auth/http_options.h \
	plugins/auth/json.c plugins/auth/json.h \
	plugins/auth/jwk.c plugins/auth/jwk.h \
	plugins/auth/jwt.c plugins/auth/jwt.h \
	plugins/auth/key_url.c plugins/auth/key_url.h \
	plugins/auth/keys.c plugins/auth/keys.h \
	plugins/auth/login_rights.c plugins/auth/login_rights.h \
	plugins/auth/outage.c plugins/auth/outage.h \
	plugins/auth/emqx_users.c plugins/auth/emqx_users.h \
	plugins/auth/manage.c plugins/auth/manage.h plugins/auth/manage_priv.h \
	plugins/auth/mosquitto.c plugins/auth/mosquitto.h \
	plugins/auth/operators.c plugins/auth/operators.h \
	plugins/auth/login_prediction.c plugins/auth/login_prediction.h \
	plugins/auth/pace.c plugins/auth/pace.h \
	plugins/auth/passwd.c plugins/auth/passwd.h \
	plugins/auth/pg_files.c plugins/auth/pg_files.h \
	plugins/auth/pg_pool.c plugins/auth/pg_pool.h \
	plugins/auth/pg_query.c plugins/auth/pg_query.h \
	plugins/auth/pg_rows.c plugins/auth/pg_rows.h \
	plugins/auth/policy.c plugins/auth/policy.h \
	plugins/auth/postgresql.c plugins/auth/postgresql.h \
	plugins/auth/requests.c plugins/auth/requests.h \
	plugins/auth/rights.c plugins/auth/rights.h \
	plugins/auth/roles.c plugins/auth/roles.h \
	plugins/auth/salted.c plugins/auth/salted.h \
	plugins/auth/saslprep.c plugins/auth/saslprep.h \
	plugins/auth/scram.c plugins/auth/scram.h \
	plugins/auth/service.c plugins/auth/service.h plugins/auth/backend.h \
	plugins/auth/settings.c plugins/auth/settings.h \
	plugins/auth/signature.c plugins/auth/signature.h \
	plugins/auth/suspects.c plugins/auth/suspects.h \
	plugins/auth/tokens.c plugins/auth/tokens.h \
	plugins/auth/trust.c plugins/auth/trust.h \
	plugins/auth/users.c plugins/auth/users.h \
	plugins/auth/verdict.c plugins/auth/verdict.h \
	plugins/auth/verified.c plugins/auth/verified.h \
	plugins/auth/source.h plugins/auth/wall_clock.h plugins/auth/wipe.h
libauth_la_LIBADD = libjson.la
libauth_la_CFLAGS = $(AUTH_CFLAGS) $(PQ_CFLAGS)
if !HAVE_PQ
libauth_la_CFLAGS += -DWITHOUT_PQ
endif

# Its calls to the broker's functions are resolved when the broker loads the plugin.
plugin_LTLIBRARIES += auth.la
auth_la_SOURCES = plugins/auth/auth.c
auth_la_CFLAGS = $(AUTH_CFLAGS)
# It is never unloaded, because a thread of libcurl may still look up a name when the broker stops.
auth_la_LDFLAGS = $(AM_LDFLAGS) -module -avoid-version -Wl,-z,nodelete
auth_la_LIBADD = libauth.la $(AUTH_LIBS)

dist_examples_DATA += plugins/auth/acl.yaml

dist_check_SCRIPTS += tests/wire/topic_service.py tests/cluster/topic_service.py
dist_check_SCRIPTS += tests/wire/combined_rights.py tests/plugins/combined_rights_postgresql.py
EXTRA_DIST += tests/lib/deciding.py

dist_check_SCRIPTS += tests/wire/http_forms.py tests/wire/service_habits.py tests/plugins/emqx_routes.py
dist_check_SCRIPTS += tests/wire/service_options.py tests/wire/service_facts.py
dist_check_SCRIPTS += tests/cluster/login_rights.py
dist_check_SCRIPTS += tests/wire/wrong_denials.py tests/wire/service_outage_log.py
dist_check_SCRIPTS += tests/wire/database_users.py tests/wire/database_rows.py
EXTRA_DIST += tests/lib/foreign_services.py tests/lib/habits.py
dist_check_SCRIPTS += tests/wire/token_keys.py tests/wire/token_key_url.py tests/wire/token_names.py
dist_check_SCRIPTS += tests/wire/denied_wills.py
dist_check_SCRIPTS += tests/wire/accounts.py tests/wire/bans.py tests/cluster/accounts.py
EXTRA_DIST += tests/lib/accounts.py tests/lib/issuer.py
dist_check_SCRIPTS += tests/wire/password_change.py tests/wire/user_prefixes.py
dist_check_SCRIPTS += tests/wire/certified.py tests/wire/strangers.py tests/cluster/plain_links.py
EXTRA_DIST += include/internal/logins.h include/internal/libpq.h include/internal/service_name.h
EXTRA_DIST += include/internal/login_prediction.h

# The broker's functions are not linked into the tests, which use small fakes instead.
AUTH_FAKES = $(FAKE_CONF) $(FAKE_PLUGIN_HOST)

if HAVE_CHECK
AUTH_TEST_CFLAGS = $(UNIT_CFLAGS) -D_GNU_SOURCE $(CRYPTO_CFLAGS) $(JSON_CFLAGS) $(XCRYPT_CFLAGS) \
	$(YAML_CFLAGS) -I$(top_srcdir)/plugins/auth -I$(top_srcdir)/tests
AUTH_TEST_LIBS = libauth.la libtext.la $(UNIT_LIBS) $(AUTH_LIBS) $(YAML_LIBS)

check_PROGRAMS += tests/unit/test-auth tests/unit/test-auth-acl tests/unit/test-auth-approvals \
	tests/unit/test-auth-checks tests/unit/test-auth-fair_queue \
	tests/unit/test-auth-filter tests/unit/test-auth-hash tests/unit/test-auth-jwt \
	tests/unit/test-auth-passwd tests/unit/test-auth-saslprep tests/unit/test-auth-scram
tests_unit_test_auth_SOURCES = tests/unit/test-auth.c plugins/auth/auth.c tests/fake/registry.c
tests_unit_test_auth_LDADD = $(AUTH_FAKES) $(AUTH_TEST_LIBS)
tests_unit_test_auth_CFLAGS = $(AUTH_TEST_CFLAGS)
tests_unit_test_auth_acl_SOURCES = tests/unit/test-auth-acl.c
tests_unit_test_auth_acl_LDADD = $(AUTH_FAKES) $(AUTH_TEST_LIBS)
tests_unit_test_auth_acl_CFLAGS = $(AUTH_TEST_CFLAGS)
check_PROGRAMS += tests/unit/test-auth-suspects
tests_unit_test_auth_suspects_SOURCES = tests/unit/test-auth-suspects.c
tests_unit_test_auth_suspects_LDADD = $(AUTH_TEST_LIBS)
tests_unit_test_auth_suspects_CFLAGS = $(AUTH_TEST_CFLAGS)
check_PROGRAMS += tests/unit/test-auth-answers
tests_unit_test_auth_answers_SOURCES = tests/unit/test-auth-answers.c
tests_unit_test_auth_answers_LDADD = $(AUTH_TEST_LIBS)
tests_unit_test_auth_answers_CFLAGS = $(AUTH_TEST_CFLAGS)
tests_unit_test_auth_approvals_SOURCES = tests/unit/test-auth-approvals.c
tests_unit_test_auth_approvals_LDADD = $(AUTH_TEST_LIBS)
tests_unit_test_auth_approvals_CFLAGS = $(AUTH_TEST_CFLAGS)
tests_unit_test_auth_checks_SOURCES = tests/unit/test-auth-checks.c
tests_unit_test_auth_checks_LDADD = $(AUTH_FAKES) $(AUTH_TEST_LIBS)
tests_unit_test_auth_checks_CFLAGS = $(AUTH_TEST_CFLAGS)
tests_unit_test_auth_fair_queue_SOURCES = tests/unit/test-auth-fair_queue.c
tests_unit_test_auth_fair_queue_LDADD = $(AUTH_TEST_LIBS)
tests_unit_test_auth_fair_queue_CFLAGS = $(AUTH_TEST_CFLAGS)
tests_unit_test_auth_filter_SOURCES = tests/unit/test-auth-filter.c
tests_unit_test_auth_filter_LDADD = $(AUTH_FAKES) $(AUTH_TEST_LIBS)
tests_unit_test_auth_filter_CFLAGS = $(AUTH_TEST_CFLAGS)
check_PROGRAMS += tests/unit/test-auth-forms
tests_unit_test_auth_forms_SOURCES = tests/unit/test-auth-forms.c tests/fake/registry.c
tests_unit_test_auth_forms_LDADD = $(AUTH_FAKES) $(AUTH_TEST_LIBS)
tests_unit_test_auth_forms_CFLAGS = $(AUTH_TEST_CFLAGS)
tests_unit_test_auth_hash_SOURCES = tests/unit/test-auth-hash.c
tests_unit_test_auth_hash_LDADD = $(AUTH_TEST_LIBS)
tests_unit_test_auth_hash_CFLAGS = $(AUTH_TEST_CFLAGS)
tests_unit_test_auth_jwt_SOURCES = tests/unit/test-auth-jwt.c
tests_unit_test_auth_jwt_LDADD = $(AUTH_FAKES) $(AUTH_TEST_LIBS)
tests_unit_test_auth_jwt_CFLAGS = $(AUTH_TEST_CFLAGS)
tests_unit_test_auth_passwd_SOURCES = tests/unit/test-auth-passwd.c
tests_unit_test_auth_passwd_LDADD = $(AUTH_TEST_LIBS)
tests_unit_test_auth_passwd_CFLAGS = $(AUTH_TEST_CFLAGS)
tests_unit_test_auth_saslprep_SOURCES = tests/unit/test-auth-saslprep.c
tests_unit_test_auth_saslprep_LDADD = $(AUTH_TEST_LIBS)
tests_unit_test_auth_saslprep_CFLAGS = $(AUTH_TEST_CFLAGS)
tests_unit_test_auth_scram_SOURCES = tests/unit/test-auth-scram.c
tests_unit_test_auth_scram_LDADD = $(AUTH_TEST_LIBS)
tests_unit_test_auth_scram_CFLAGS = $(AUTH_TEST_CFLAGS)
check_PROGRAMS += tests/unit/test-challenge
tests_unit_test_challenge_SOURCES = tests/unit/test-challenge.c
tests_unit_test_challenge_LDADD = $(ENGINE_TEST_LIBS)
tests_unit_test_challenge_CFLAGS = $(ENGINE_TEST_CFLAGS)
endif

check_PROGRAMS += tests/fuzz/fuzz-acl tests/fuzz/fuzz-jwt tests/fuzz/fuzz-passwd tests/fuzz/fuzz-scram
tests_fuzz_fuzz_acl_SOURCES = tests/fuzz/fuzz-acl.c
tests_fuzz_fuzz_acl_LDADD = $(AUTH_FAKES) $(FUZZ_MAIN) libauth.la libtext.la $(AUTH_LIBS) $(YAML_LIBS)
tests_fuzz_fuzz_acl_LDFLAGS = $(FUZZ_LINKING)
tests_fuzz_fuzz_acl_CFLAGS = $(AUTH_CFLAGS) $(YAML_CFLAGS) -I$(top_srcdir)/plugins/auth -I$(top_srcdir)/tests
tests_fuzz_fuzz_jwt_SOURCES = tests/fuzz/fuzz-jwt.c
tests_fuzz_fuzz_jwt_LDADD = $(AUTH_FAKES) $(FUZZ_MAIN) libauth.la libtext.la $(AUTH_LIBS) $(YAML_LIBS)
tests_fuzz_fuzz_jwt_LDFLAGS = $(FUZZ_LINKING)
tests_fuzz_fuzz_jwt_CFLAGS = $(AUTH_CFLAGS) $(YAML_CFLAGS) -I$(top_srcdir)/plugins/auth -I$(top_srcdir)/tests
tests_fuzz_fuzz_passwd_SOURCES = tests/fuzz/fuzz-passwd.c
tests_fuzz_fuzz_passwd_LDADD = $(FUZZ_MAIN) libauth.la libtext.la $(AUTH_LIBS)
tests_fuzz_fuzz_passwd_LDFLAGS = $(FUZZ_LINKING)
tests_fuzz_fuzz_passwd_CFLAGS = $(AUTH_CFLAGS) -I$(top_srcdir)/plugins/auth
check_PROGRAMS += tests/fuzz/fuzz-verdict
tests_fuzz_fuzz_verdict_SOURCES = tests/fuzz/fuzz-verdict.c
tests_fuzz_fuzz_verdict_LDADD = $(AUTH_FAKES) $(FUZZ_MAIN) libauth.la libtext.la $(AUTH_LIBS) $(YAML_LIBS)
tests_fuzz_fuzz_verdict_LDFLAGS = $(FUZZ_LINKING)
tests_fuzz_fuzz_verdict_CFLAGS = $(AUTH_CFLAGS) -I$(top_srcdir)/plugins/auth
tests_fuzz_fuzz_scram_SOURCES = tests/fuzz/fuzz-scram.c
tests_fuzz_fuzz_scram_LDADD = $(FUZZ_MAIN) libauth.la libtext.la $(AUTH_LIBS)
tests_fuzz_fuzz_scram_LDFLAGS = $(FUZZ_LINKING)
tests_fuzz_fuzz_scram_CFLAGS = $(AUTH_CFLAGS) -I$(top_srcdir)/plugins/auth
check_PROGRAMS += tests/fuzz/fuzz-database
tests_fuzz_fuzz_database_SOURCES = tests/fuzz/fuzz-database.c
tests_fuzz_fuzz_database_LDADD = $(AUTH_FAKES) $(FUZZ_MAIN) libauth.la libtext.la $(AUTH_LIBS) $(YAML_LIBS)
tests_fuzz_fuzz_database_LDFLAGS = $(FUZZ_LINKING)
tests_fuzz_fuzz_database_CFLAGS = $(AUTH_CFLAGS) -I$(top_srcdir)/plugins/auth
EXTRA_DIST += tests/fuzz/corpus/database.tar.xz
corpus/unpacked: tests/fuzz/corpus/database.tar.xz
