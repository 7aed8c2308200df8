# plugins/auth: where users come from, and their rights; includes <vibemq/*.h> and base/json.h only
AUTH_CFLAGS = $(AM_CFLAGS) -D_GNU_SOURCE $(ARGON2_CFLAGS) $(CRYPTO_CFLAGS) $(CURL_CFLAGS) $(JSON_CFLAGS) $(XCRYPT_CFLAGS) \
	-I$(top_srcdir)/plugins/auth
AUTH_LIBS = $(GLIB_LIBS) $(ARGON2_LIBS) $(SSL_LIBS) $(CRYPTO_LIBS) $(CURL_LIBS) $(JSON_LIBS) $(XCRYPT_LIBS) $(PQ_LIBS)

noinst_LTLIBRARIES += libauth.la
libauth_la_SOURCES = \
	plugins/auth/digests.c plugins/auth/digests.h \
	plugins/auth/emqx_users.c plugins/auth/emqx_users.h \
	plugins/auth/import.c plugins/auth/import.h \
	plugins/auth/login_prediction.c plugins/auth/login_prediction.h \
	plugins/auth/manage.c plugins/auth/manage.h \
	plugins/auth/manage_priv.h \
	plugins/auth/operators.c plugins/auth/operators.h \
	plugins/auth/policy.c plugins/auth/policy.h \
	plugins/auth/revocation.c plugins/auth/revocation.h \
	plugins/auth/settings.c plugins/auth/settings.h \
	plugins/auth/unlimited.c plugins/auth/unlimited.h \
	plugins/auth/common/checks.c plugins/auth/common/checks.h \
	plugins/auth/common/denials.c plugins/auth/common/denials.h \
	plugins/auth/common/fair_queue.c plugins/auth/common/fair_queue.h \
	plugins/auth/common/file.c plugins/auth/common/file.h \
	plugins/auth/common/json.c plugins/auth/common/json.h \
	plugins/auth/common/pace.c plugins/auth/common/pace.h \
	plugins/auth/common/requests.c plugins/auth/common/requests.h \
	plugins/auth/common/source.h \
	plugins/auth/common/trust.c plugins/auth/common/trust.h \
	plugins/auth/common/wall_clock.h \
	plugins/auth/common/wipe.h \
	plugins/auth/password/accounts.c plugins/auth/password/accounts.h \
	plugins/auth/password/argon2_hash.c plugins/auth/password/argon2_hash.h \
	plugins/auth/password/decoys.c plugins/auth/password/decoys.h \
	plugins/auth/password/exchange.c plugins/auth/password/exchange.h \
	plugins/auth/password/generate.c plugins/auth/password/generate.h \
	plugins/auth/password/hash.c plugins/auth/password/hash.h \
	plugins/auth/password/passwd.c plugins/auth/password/passwd.h \
	plugins/auth/password/salted.c plugins/auth/password/salted.h \
	plugins/auth/password/saslprep.c plugins/auth/password/saslprep.h \
	plugins/auth/password/scram.c plugins/auth/password/scram.h \
	plugins/auth/password/users.c plugins/auth/password/users.h \
	plugins/auth/password/verified.c plugins/auth/password/verified.h \
	plugins/auth/postgresql/pg_files.c plugins/auth/postgresql/pg_files.h \
	plugins/auth/postgresql/pg_pool.c plugins/auth/postgresql/pg_pool.h \
	plugins/auth/postgresql/pg_query.c plugins/auth/postgresql/pg_query.h \
	plugins/auth/postgresql/pg_rows.c plugins/auth/postgresql/pg_rows.h \
	plugins/auth/postgresql/postgresql.c plugins/auth/postgresql/postgresql.h \
	plugins/auth/rights/acl.c plugins/auth/rights/acl.h \
	plugins/auth/rights/acl_digest.c plugins/auth/rights/acl_digest.h \
	plugins/auth/rights/acl_file.c plugins/auth/rights/acl_file.h \
	plugins/auth/rights/filter.c plugins/auth/rights/filter.h \
	plugins/auth/rights/login_rights.c plugins/auth/rights/login_rights.h \
	plugins/auth/rights/mosquitto.c plugins/auth/rights/mosquitto.h \
	plugins/auth/rights/rights.c plugins/auth/rights/rights.h \
	plugins/auth/rights/roles.c plugins/auth/rights/roles.h \
	plugins/auth/service/answers.c plugins/auth/service/answers.h \
	plugins/auth/service/approvals.c plugins/auth/service/approvals.h \
	plugins/auth/service/asker.c plugins/auth/service/asker.h \
	plugins/auth/service/backend.h \
	plugins/auth/service/forms.c plugins/auth/service/forms.h \
	plugins/auth/service/http.c plugins/auth/service/http.h \
	plugins/auth/service/http_options.c plugins/auth/service/http_options.h \
	plugins/auth/service/http_rights.h \
	plugins/auth/service/outage.c plugins/auth/service/outage.h \
	plugins/auth/service/question.c plugins/auth/service/question.h \
	plugins/auth/service/service.c plugins/auth/service/service.h \
	plugins/auth/service/failure_probe.c plugins/auth/service/failure_probe.h \
	plugins/auth/service/verdict.c plugins/auth/service/verdict.h \
	plugins/auth/token/claims.c plugins/auth/token/claims.h \
	plugins/auth/token/jwk.c plugins/auth/token/jwk.h \
	plugins/auth/token/jwt.c plugins/auth/token/jwt.h \
	plugins/auth/token/key_url.c plugins/auth/token/key_url.h \
	plugins/auth/token/keys.c plugins/auth/token/keys.h \
	plugins/auth/token/signature.c plugins/auth/token/signature.h \
	plugins/auth/token/tokens.c plugins/auth/token/tokens.h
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

EXTRA_DIST += tests/lib/deciding.py

EXTRA_DIST += tests/lib/foreign_services.py tests/lib/habits.py
EXTRA_DIST += tests/lib/accounts.py tests/lib/issuer.py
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
tests_unit_test_auth_SOURCES = tests/unit/test-auth.c tests/unit/auth_fixture.h plugins/auth/auth.c tests/fake/registry.c
tests_unit_test_auth_LDADD = $(AUTH_FAKES) $(AUTH_TEST_LIBS)
tests_unit_test_auth_CFLAGS = $(AUTH_TEST_CFLAGS)
tests_unit_test_auth_acl_LDADD = $(AUTH_FAKES) $(AUTH_TEST_LIBS)
tests_unit_test_auth_acl_CFLAGS = $(AUTH_TEST_CFLAGS)
check_PROGRAMS += tests/unit/test-auth-failure_probe
tests_unit_test_auth_failure_probe_LDADD = $(AUTH_TEST_LIBS)
tests_unit_test_auth_failure_probe_CFLAGS = $(AUTH_TEST_CFLAGS)
check_PROGRAMS += tests/unit/test-auth-answers
tests_unit_test_auth_answers_LDADD = $(AUTH_TEST_LIBS)
tests_unit_test_auth_answers_CFLAGS = $(AUTH_TEST_CFLAGS)
tests_unit_test_auth_approvals_LDADD = $(AUTH_TEST_LIBS)
tests_unit_test_auth_approvals_CFLAGS = $(AUTH_TEST_CFLAGS)
tests_unit_test_auth_checks_LDADD = $(AUTH_FAKES) $(AUTH_TEST_LIBS)
tests_unit_test_auth_checks_CFLAGS = $(AUTH_TEST_CFLAGS)
tests_unit_test_auth_fair_queue_LDADD = $(AUTH_TEST_LIBS)
tests_unit_test_auth_fair_queue_CFLAGS = $(AUTH_TEST_CFLAGS)
tests_unit_test_auth_filter_LDADD = $(AUTH_FAKES) $(AUTH_TEST_LIBS)
tests_unit_test_auth_filter_CFLAGS = $(AUTH_TEST_CFLAGS)
check_PROGRAMS += tests/unit/test-auth-forms
tests_unit_test_auth_forms_SOURCES = tests/unit/test-auth-forms.c tests/fake/registry.c
tests_unit_test_auth_forms_LDADD = $(AUTH_FAKES) $(AUTH_TEST_LIBS)
tests_unit_test_auth_forms_CFLAGS = $(AUTH_TEST_CFLAGS)
tests_unit_test_auth_hash_LDADD = $(AUTH_TEST_LIBS)
tests_unit_test_auth_hash_CFLAGS = $(AUTH_TEST_CFLAGS)
tests_unit_test_auth_jwt_LDADD = $(AUTH_FAKES) $(AUTH_TEST_LIBS)
tests_unit_test_auth_jwt_CFLAGS = $(AUTH_TEST_CFLAGS)
tests_unit_test_auth_passwd_LDADD = $(AUTH_TEST_LIBS)
tests_unit_test_auth_passwd_CFLAGS = $(AUTH_TEST_CFLAGS)
tests_unit_test_auth_saslprep_LDADD = $(AUTH_TEST_LIBS)
tests_unit_test_auth_saslprep_CFLAGS = $(AUTH_TEST_CFLAGS)
tests_unit_test_auth_scram_LDADD = $(AUTH_TEST_LIBS)
tests_unit_test_auth_scram_CFLAGS = $(AUTH_TEST_CFLAGS)
check_PROGRAMS += tests/unit/test-challenge
tests_unit_test_challenge_LDADD = $(ENGINE_TEST_LIBS)
tests_unit_test_challenge_CFLAGS = $(ENGINE_TEST_CFLAGS)
endif

check_PROGRAMS += tests/fuzz/fuzz-acl tests/fuzz/fuzz-jwt tests/fuzz/fuzz-passwd tests/fuzz/fuzz-scram
tests_fuzz_fuzz_acl_LDADD = $(AUTH_FAKES) $(FUZZ_MAIN) libauth.la libtext.la $(AUTH_LIBS) $(YAML_LIBS)
tests_fuzz_fuzz_acl_LDFLAGS = $(FUZZ_LINKING)
tests_fuzz_fuzz_acl_CFLAGS = $(AUTH_CFLAGS) $(YAML_CFLAGS) -I$(top_srcdir)/tests
tests_fuzz_fuzz_jwt_LDADD = $(AUTH_FAKES) $(FUZZ_MAIN) libauth.la libtext.la $(AUTH_LIBS) $(YAML_LIBS)
tests_fuzz_fuzz_jwt_LDFLAGS = $(FUZZ_LINKING)
tests_fuzz_fuzz_jwt_CFLAGS = $(AUTH_CFLAGS) $(YAML_CFLAGS) -I$(top_srcdir)/tests
tests_fuzz_fuzz_passwd_LDADD = $(FUZZ_MAIN) libauth.la libtext.la $(AUTH_LIBS)
tests_fuzz_fuzz_passwd_LDFLAGS = $(FUZZ_LINKING)
tests_fuzz_fuzz_passwd_CFLAGS = $(AUTH_CFLAGS)
check_PROGRAMS += tests/fuzz/fuzz-verdict
tests_fuzz_fuzz_verdict_LDADD = $(AUTH_FAKES) $(FUZZ_MAIN) libauth.la libtext.la $(AUTH_LIBS) $(YAML_LIBS)
tests_fuzz_fuzz_verdict_LDFLAGS = $(FUZZ_LINKING)
tests_fuzz_fuzz_verdict_CFLAGS = $(AUTH_CFLAGS)
tests_fuzz_fuzz_scram_LDADD = $(FUZZ_MAIN) libauth.la libtext.la $(AUTH_LIBS)
tests_fuzz_fuzz_scram_LDFLAGS = $(FUZZ_LINKING)
tests_fuzz_fuzz_scram_CFLAGS = $(AUTH_CFLAGS)
check_PROGRAMS += tests/fuzz/fuzz-database
tests_fuzz_fuzz_database_LDADD = $(AUTH_FAKES) $(FUZZ_MAIN) libauth.la libtext.la $(AUTH_LIBS) $(YAML_LIBS)
tests_fuzz_fuzz_database_LDFLAGS = $(FUZZ_LINKING)
tests_fuzz_fuzz_database_CFLAGS = $(AUTH_CFLAGS)
EXTRA_DIST += tests/fuzz/corpus/database.tar.xz
corpus/unpacked: tests/fuzz/corpus/database.tar.xz
