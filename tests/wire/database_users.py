#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""database_users.py - the source postgresql of the auth plugin, against a real server"""
import base64
import contextlib
import hashlib
import json
import os
import pathlib
import shutil
import socket

from lib import packet as p
from lib.cluster import free_port
from lib.control import ask, with_control
from lib.daemon import Daemon
from lib.deciding import Deciding
from lib.exports import Postgres, Server, empty_postgres, write_file
from lib.layers import certified, tls
from lib.proxy import Proxy
from lib.secure import Authority
from lib.tap import reason_codes, run, test, within
from lib.users import PASSWORD, login, resume, write_users
from lib.wait import wait_until

FAILED, BAD_PASSWORD, DENIED, UNAVAILABLE = 0x80, 0x86, 0x87, 0x88
DIGEST = hashlib.sha256(PASSWORD.encode() + b"NaCl").hexdigest()
BCRYPT = "$2a$06$abcdefghijklmnopqrstuuFnOjnJnUd4SpUGXqP.DDu1hnTZwdTOO"    # of "walnut"
# Also of "walnut": by Django 3.2, and by the crate pbkdf2 0.12, which ChirpStack 4 uses.
DJANGO = ("pbkdf2_sha256$10000$0HRoGs9w4NPYjX1J3oEYRU$lPOTEjdmWsqXma1wYgszzDBqfcJRzuxcGk6EnGB0tRc=",
          "pbkdf2_sha1$10000$XankRLDUuo4BLDyxTm9yxs$OlHk2DoEle5Rt3MRFyxWlrMp9QQ=")
CHIRPSTACK = ("$pbkdf2-sha512$i=10000,l=32$+/8AYSBzYWx0IG9mIDE2IQ$1OXaUAUT3wzyNpktMrXE3+qIYG3/Typ0L5nqBc837pQ",
              "$pbkdf2-sha256$i=10000,l=32$+/8AYSBzYWx0IG9mIDE2IQ$ZNiVh+PW+IrW77SAUMs4Y3A1ahr/OUqpDk4U66f0fl0")
TABLES = """
    CREATE TABLE users (name text, password_hash text DEFAULT '%s', salt text DEFAULT 'NaCl', is_superuser boolean);
    INSERT INTO users (name, is_superuser) VALUES ('ann', NULL), ('bob', false), ('chief', true);
    CREATE TABLE rules (id serial, name text, permission text, action text, topic text, qos int, retain boolean);
    INSERT INTO rules (name, permission, action, topic) VALUES ('ann', 'allow', 'all', 'a/#')""" % DIGEST
LOGIN = "SELECT * FROM users WHERE name = $username"
RIGHTS = "SELECT * FROM rules WHERE name = $username ORDER BY id"


class Site(Daemon):
    """An option that is None is left out."""

    def __init__(self, url, **options):
        super().__init__()
        with_control(self)
        self.source = {"url": url, "hash": "sha256", "login_query": LOGIN, "rights_query": RIGHTS, "timeout": "20s"}
        self.auth = {"name": "auth", "sources": [{"postgresql": self.source}]}
        self.settings["plugins"] = [self.auth]
        self.change(**options)

    def change(self, **options):
        self.source.update(options)
        for key in [key for key, value in options.items() if value is None]:
            del self.source[key]
        if self.is_running():
            self.reload()

    def write_settings(self):
        """As JSON, which escapes the quotes and line breaks of queries."""
        return write_file(self.dir, "vibemqd.yaml", json.dumps(self.settings))

    def begin(self, user, password=PASSWORD, client_id=""):
        client = self.open()
        client.connect(client_id, username=user, password=password)
        return client

    def attempt(self, *arguments):
        return self.begin(*arguments).expect(p.CONNACK, 25).reason

    def await_log(self, pattern):
        wait_until(lambda: self.logged(pattern), 20, self.log)


def site(db, **options):
    db.sql(TABLES)
    return Site(db.url, **options)


def publish(client, topic, qos=1, **how):
    """Returns the reason code, with 0 also for "No matching subscribers"."""
    client.publish(topic, b"", qos, **how)
    reason = client.expect(p.PUBACK if qos == 1 else p.PUBREC, 25).reason
    return reason if reason >= FAILED else 0


def subscribe(client, topic_filter, qos=0):
    return client.expect(p.SUBACK, 25, id=client.subscribe(topic_filter, qos=qos)).reasons[0]


def count_connections(db, condition="true"):
    return db.sql("SELECT count(*) FROM pg_stat_activity WHERE application_name = 'vibemq auth' AND " + condition)[0][0]


@contextlib.contextmanager
def locked(db):
    with contextlib.closing(db.driver.connect(db.url)) as connection:
        connection.cursor().execute("LOCK users")
        yield


# ---- logins ----

@test
def a_login_needs_exactly_one_row_with_the_right_hash(db):
    with site(db) as broker:
        db.sql("INSERT INTO users (name) VALUES ('twin'), ('twin'), ('o''brien')")
        assert [broker.attempt(name) for name in ("ann", "o'brien")] == [0, 0]
        for name in "twin", "nobody", "' OR name = 'ann", "ann' --", "$1":
            assert broker.attempt(name) == BAD_PASSWORD, name
        for password in "wrong", "", None, DIGEST, PASSWORD + "\0x":
            assert broker.attempt("ann", password) == BAD_PASSWORD, password
        assert broker.attempt(None, None) == DENIED
        broker.await_log("user=twin is refused, because login_query returns several rows")
        broker.change(max_rows=1)
        assert [broker.attempt(name) for name in ("twin", "ann")] == [BAD_PASSWORD, 0]
        db.sql("DELETE FROM users WHERE name = 'ann'")
        assert broker.attempt("ann") == BAD_PASSWORD
        assert "the database has no such user" in json.dumps(ask(broker, "refused"))


@test
def a_deleted_row_or_another_password_disconnects_but_a_new_salt_does_not(db):
    def set_password(name, password):
        db.sql("UPDATE users SET salt = 'KCl', password_hash = '%s' WHERE name = '%s'"
               % (hashlib.sha256(password.encode() + b"KCl").hexdigest(), name))

    with site(db, rights_query=None, rights_cache="1h") as broker:
        db.sql("INSERT INTO users (name) VALUES ('eve')")
        chief = login(broker, "chief")
        chief.subscribed("will/+")
        ann, bob, eve = (login(broker, name, will=p.Will("will/" + name, b"")) for name in ("ann", "bob", "eve"))
        broker.change(rights_cache="1s")
        set_password("eve", PASSWORD)
        db.sql("DELETE FROM users WHERE name = 'ann'")
        ann.expect_closed(DENIED, timeout=60)
        set_password("bob", "another")
        bob.expect_closed(DENIED, timeout=60)
        chief.expect_publish("will/bob")

        db.sql("ALTER TABLE users RENAME TO away")
        broker.await_log("so the connected client stays")
        db.sql("ALTER TABLE away RENAME TO users")
        broker.await_log("works again")
        eve.pinged()
        broker.auth["disconnect_on_password_change"] = False
        broker.reload()
        set_password("eve", "another")
        db.sql("DELETE FROM users WHERE name = 'chief'")
        chief.expect_closed(DENIED, timeout=60)
        eve.pinged()


@test
def a_column_username_must_be_exactly_the_name(db):
    with site(db, login_query="SELECT *, id AS username FROM users WHERE id = $username",
              rights_query="SELECT *, 'x' AS username, 'y' AS username FROM rules") as broker:
        db.sql("ALTER TABLE users ADD id int; UPDATE users SET id = 7 WHERE name = 'ann'")
        assert [broker.attempt(name) for name in ("7", "007", " 7")] == [0, BAD_PASSWORD, BAD_PASSWORD]
        broker.await_log("user=007 is refused, because the column username")
        assert publish(login(broker, "7"), "a/1") == 0
        broker.change(login_query=LOGIN.replace("*", "*, NULL AS username"))
        assert broker.attempt("ann") == BAD_PASSWORD


@test
def each_kind_of_hash_admits_only_its_password(db):
    def derive(digest, salt, iterations=10):
        return hashlib.pbkdf2_hmac(digest, b"walnut", salt, iterations)

    def of_go_auth(salt, iterations):
        return "PBKDF2$sha512$%d$c2FsdA==$%s" % (
            iterations, base64.b64encode(derive("sha512", salt, iterations)).decode())

    kinds = [({"hash": "plain"}, "walnut", None), ({"hash": "plain", "salt_position": "prefix"}, "Swalnut", "S"),
             ({"hash": "md5"}, hashlib.md5(b"walnut").hexdigest(), None),
             ({"hash": "sha"}, hashlib.sha1(b"walnutS").hexdigest().upper(), "S"),
             ({"hash": "sha512", "salt_position": "prefix"}, hashlib.sha512(b"Swalnut").hexdigest(), "S"),
             ({"hash": "pbkdf2-sha256", "iterations": 10}, derive("sha256", b"S").hex(), "S"),
             ({}, BCRYPT, "S"), ({}, of_go_auth(b"salt", 2000), None),
             *(({}, stored, None) for stored in DJANGO + CHIRPSTACK),
             ({"salt_encoding": "text"}, of_go_auth(b"c2FsdA==", 10), None)]
    with site(db) as broker:
        for options, stored, salt in kinds:
            db.sql("UPDATE users SET password_hash = '%s', salt = %s" % (stored, "'S'" if salt else "NULL"))
            broker.change(**{"hash": "auto", "salt_position": "suffix", "salt_encoding": "base64", **options})
            # The user's hash is also the decoy for the unknown name, whose password is then right.
            logins = [("ann", "walnut"), ("nobody", "walnut"), ("ann", "walnut"), ("ann", "walnuts")]
            assert [broker.attempt(*one) for one in logins] == [0, BAD_PASSWORD] * 2, stored
            broker.source.pop("iterations", None)


@test
def a_remembered_slow_hash_admits_neither_a_wrong_password_nor_a_removed_user(db):
    with site(db, hash="auto") as broker:
        db.sql("UPDATE users SET password_hash = '%s'" % BCRYPT)
        assert [broker.attempt("ann", one) for one in ("x", "x", "walnut", "walnut")] == [BAD_PASSWORD] * 2 + [0, 0]
        db.sql("DELETE FROM users")
        assert broker.attempt("ann", "walnut") == BAD_PASSWORD


@test
def an_empty_or_unknown_hash_admits_nobody(db):
    def of_go_auth(mix, key):
        return "PBKDF2$sha256$%s$c2FsdA==$%s" % (mix, base64.b64encode(key).decode())

    with site(db) as broker:
        for kind, stored, password in [
                ("plain", "", ""), ("plain", None, ""), ("sha256", "", ""), ("auto", "", ""), ("auto", "pw", "pw"),
                ("sha256", hashlib.sha256(b"pw").hexdigest()[:16], "pw"), ("auto", of_go_auth(1, b""), "pw"),
                ("auto", of_go_auth(1, hashlib.pbkdf2_hmac("sha256", b"pw", b"salt", 1, 1)), "pw"),
                ("auto", of_go_auth("suffix", hashlib.sha256(b"pwsalt").digest()), "pw"),
                ("auto", DJANGO[0][:-4], "walnut"), ("auto", CHIRPSTACK[0][:-3], "walnut"),
                ("auto", "!" + DJANGO[0], "walnut"), ("auto", "$pbkdf2-sha512$$$", ""),
                ("auto", "$1$salt$dPjvSBNqcqBSYqxQNO1FX.", "pw")]:
            db.sql("UPDATE users SET salt = NULL, password_hash = " + ("NULL" if stored is None else "'%s'" % stored))
            broker.change(hash=kind)
            assert broker.attempt("ann", password) == BAD_PASSWORD, (kind, stored)
            assert "no usable hash" in json.dumps(ask(broker, "refused")), stored
        assert not broker.logged("wrong password")
        broker.await_log("password_hash is empty, or not of the kind")


@test
def slow_hashes_are_verified_for_a_crowd_that_partly_leaves(db):
    with site(db, hash="auto", max_connections=4) as broker:
        db.sql("INSERT INTO users SELECT 'u' || n, '%s' FROM generate_series(0, 59) n" % BCRYPT)
        clients = [broker.begin("u%d" % n, "walnut", "c%d" % n) for n in range(60)]
        for client in clients[::2]:
            client.socket.close()
        assert [client.expect(p.CONNACK, 25).reason for client in clients[1::2]] == [0] * 30
        assert count_connections(db) <= 4


@test
def only_parameters_outside_quotes_and_comments_are_bound(db):
    query = r"""SELECT password_hash, salt, 1 AS "$username", 2 AS a$username /* $nothing /* ' */ $1 */
        FROM users -- it's $password
        WHERE name = $username::text AND '$username''' = '$' || 'username' || chr(39)
          AND E'\'$username' = chr(39) || $$$username$$ AND $x$ $$ $clientid$x$ = ' $$ $clientid'
          AND $clientid = 'id-' || $username AND $peerhost::inet = '127.0.0.1' AND $mountpoint = 'site/north';"""
    broker = site(db, login_query=query.replace("$", "$$"))    # the configuration reads $$ as $
    broker.settings["listeners"][0]["mount_point"] = "site/north/"
    with broker:
        assert [broker.attempt("ann", PASSWORD, one) for one in ("id-ann", "id-bob")] == [0, BAD_PASSWORD]
        assert not broker.logged("control character")
        ann = login(broker, "ann", "id-ann")
        assert [publish(ann, one) for one in ("a/1", "site/north/a/1")] == [0, DENIED]
        broker.change(login_query="SELECT * FROM users WHERE name = '$username'")
        assert broker.attempt("ann") == BAD_PASSWORD and broker.logged("login_query has a parameter in quotes")


@test
def a_name_that_does_not_fit_the_type_or_encoding_is_no_outage(db):
    latin = db.make_database("LATIN1")
    with site(latin) as broker:
        latin.sql("INSERT INTO users (name) VALUES ('zoë')")
        assert [broker.attempt(name) for name in ("zoë", "安", "ann")] == [0, BAD_PASSWORD, 0]
        broker.await_log("login_query counts as returning no row .* SQLSTATE 22P05")
        broker.change(rights_query="SELECT * FROM rules WHERE id = $username")
        assert publish(login(broker, "ann"), "a/1") == DENIED


@test
def queries_get_the_common_name_only_of_a_verified_certificate(db):
    broker = site(db, login_query=LOGIN.replace("$username", "$cert_common_name"),
                  rights_query=RIGHTS.replace("$username", "$cert_common_name"))
    with Authority() as authority:
        authority.certificate("server")
        authority.certificate("device", "ann")
        broker.settings["listeners"].append(
            {"address": "127.0.0.1:0", "tls": certified(authority, client_ca=authority.path("ca.pem"))})
        with broker:
            assert broker.attempt("ann", PASSWORD, "ann") == BAD_PASSWORD
            client = broker.open(5, at=1)
            client.socket = tls(authority.context("device"))(client.socket)
            assert publish(client.connected("c", username="any", password=PASSWORD), "a/1") == 0


# ---- rights ----

@test
def the_first_matching_row_decides_and_no_row_denies(db):
    with site(db) as broker:
        db.sql("""DELETE FROM rules; INSERT INTO rules (name, permission, action, topic, qos, retain) VALUES
            ('ann', 'deny', 'all', 'a/key', NULL, NULL), ('ann', 'allow', 'all', 'a/#', NULL, NULL),
            ('ann', 'allow', 'publish', 'q', 1, NULL), ('ann', 'allow', 'publish', 'r', NULL, false),
            ('ann', 'allow', 'subscribe', 'own/${clientid}/+', NULL, NULL)""")
        ann, bob, chief = (login(broker, name) for name in ("ann", "bob", "chief"))
        assert [publish(ann, one) for one in ("a/1", "a/key", "b", "own/ann/1")] == [0, DENIED, DENIED, DENIED]
        assert [publish(ann, "q", 1), publish(ann, "q", 2)] == [0, DENIED]
        assert [publish(ann, "r"), publish(ann, "r", retain=True), publish(ann, "a/1", retain=True)] == [0, DENIED, 0]
        filters = "own/ann/+", "$share/g/own/ann/1", "own/bob/+", "own/ann/#", "a/+", "q"
        assert [subscribe(ann, one) for one in filters] == [0, 0] + [DENIED] * 4
        assert [publish(bob, "a/1"), subscribe(bob, "a/1"), publish(chief, "a/key")] == [DENIED, DENIED, 0]
        broker.change(rights_query="SELECT permission, action, topic, ARRAY[0, 1] AS qos FROM rules WHERE topic = 'q'")
        assert [publish(bob, "q", 1), publish(bob, "q", 2)] == [0, DENIED]


@test
def an_invalid_row_denies_everything(db):
    with site(db) as broker:
        for row in ("NULL, 'all', 'x', 0", "'deny', NULL, 'x', 0", "'deny', 'all', NULL, 0", "'no', 'all', 'x', 0",
                    "'deny', 'all', 'x/#/y', 0", "'deny', 'all', '${cert}', 0", "'deny', 'all', 'x', 3"):
            db.sql("DELETE FROM rules WHERE id > 1; "
                   "INSERT INTO rules (name, permission, action, topic, qos) VALUES ('ann', %s)" % row)
            assert publish(login(broker, "ann"), "a/1") == DENIED, row
        broker.await_log("user=ann is denied everything, because rights_query returns an invalid row: "
                         "row 2 has .*its permission must be allow or deny")
    lists = """SELECT '[{"pattern": "a"}, {"pattern": "$share/g/b"}]' AS subscribe_acl"""
    with Site(db.url, rights_query=lists) as broker:
        assert subscribe(login(broker, "ann"), "a") == DENIED
        broker.await_log("row 1 has .*share/g/b.*leave out")


@test
def lists_of_vernemq_grant_only_what_they_name(db):
    query = "SELECT topic AS publish_acl, NULL AS subscribe_acl FROM rules"
    with site(db, rights_query=query) as broker:
        for text, reason in [('[{"pattern": "a/%u"}]', 0), ("[]", DENIED), ("null", DENIED), ("", DENIED),
                             ('[{"pattern": "a/%u"}, {"pattern": "%m"}]', DENIED),
                             ('[], "list": [{"pattern": "#"}]', DENIED), ('[{"pattern": "#"}], "x": 1', DENIED)]:
            db.sql("UPDATE rules SET topic = '%s'" % text)
            ann = login(broker, "ann")
            assert [publish(ann, "a/ann"), publish(ann, "a/bob"), subscribe(ann, "a/ann")] == [reason, DENIED, DENIED]


@test
def without_a_login_query_the_database_knows_no_user_but_gives_rights(db):
    broker = site(db, login_query=None, rights_query=RIGHTS.replace("=", "IS NOT DISTINCT FROM"))
    broker.auth["sources"].insert(0, {"users": write_users(broker, "ann", "eve")})
    broker.auth["allow_anonymous"] = True
    db.sql("INSERT INTO rules (name, permission, action, topic) VALUES (NULL, 'allow', 'all', 'public'), "
           "(NULL, 'allow', 'all', 'u/${username}'), ('', 'allow', 'all', '#')")
    with broker:
        assert broker.attempt("bob") == BAD_PASSWORD
        assert [publish(login(broker, name), "a/1") for name in ("ann", "eve")] == [0, DENIED]
        anonymous = broker.client("x")
        assert [publish(anonymous, one) for one in ("public", "a/1", "u/")] == [0, DENIED, DENIED]
        broker.change(login_query=LOGIN)
        chief = login(broker, "chief")
        broker.change(login_query=None)
        chief.expect_closed(DENIED)


@test
def a_reload_between_http_and_the_database_disconnects_the_clients_of_the_old_source(db):
    with site(db) as broker, contextlib.closing(Deciding()) as service:
        service.logins["chief"] = {"is_superuser": True}
        for source in service.source(), {"postgresql": broker.source}:
            clients = [login(broker, name) for name in ("ann", "chief")]
            broker.reload()
            assert [publish(one, "a/1") for one in clients] == [0, 0]
            broker.auth["sources"] = [source]
            broker.reload()
            for one in clients:
                one.expect_closed(DENIED)


@test
def the_acl_file_limits_superusers_too(db):
    broker = site(db)
    broker.auth["acl"] = write_file(broker.dir, "acl", "roles: [{name: r, publish: [b]}]\nauthenticated: [r]\n")
    with broker:
        assert [publish(login(broker, name), topic) for name in ("chief", "ann") for topic in ("b", "a/1")] == [
            0, DENIED, DENIED, DENIED]


@test
def commands_name_the_database_and_show_no_secret(db):
    db.sql(TABLES)
    with Site(db.url.replace("admin@", "admin:hunter2@"), login_query=LOGIN + " AND 'pepper' <> ''") as broker:
        ann = login(broker, "ann")
        assert [publish(ann, "b"), subscribe(ann, "b")] == [DENIED, DENIED]
        assert broker.attempt("ann", "wrong") == BAD_PASSWORD
        line = ask(broker, "may-subscribe", filter="new", client="ann")[0]
        assert line["service_decides"] and line["service"] == "the database", line
        answers = [json.dumps(one) for one in (
            ask(broker, "may-subscribe", filter="b", client="ann"), ask(broker, "refused"),
            ask(broker, "why", topic="new", to="ann", **{"from": "ann"}))]
        assert all("the database" in one and "HTTP" not in one for one in answers), answers
        everything = json.dumps([answers, ask(broker, "config"), ask(broker, "status"), broker.log()])
        assert "login_query" in everything and not any(one in everything for one in ("hunter2", "pepper", DIGEST))


# ---- failures ----

@test
@reason_codes
def a_wrong_query_grants_nothing_and_the_log_says_why(db):
    db.sql(TABLES + """;
        CREATE FUNCTION tell(hash text) RETURNS text LANGUAGE plpgsql AS $$ BEGIN RAISE 'bad %', hash; END $$;
        CREATE FUNCTION note(hash text) RETURNS text LANGUAGE plpgsql AS $$ BEGIN
            RAISE WARNING 'see %', hash; INSERT INTO rules DEFAULT VALUES; RETURN hash; END $$""")
    ann = " FROM users WHERE name = $username"
    for query, reason, logged in [
            ("SELECT salt" + ann, UNAVAILABLE, "login_query returns no column password_hash"),
            ("SELECT *, true AS is_superuser" + ann, UNAVAILABLE, "two columns with one name"),
            ("SELECT pw" + ann, UNAVAILABLE, 'SQLSTATE 42703: column "pw" does not exist'),
            (LOGIN + "; DELETE FROM users", UNAVAILABLE, "SQLSTATE 42601"),
            ("BEGIN", UNAVAILABLE, "no SELECT statement"), ("COPY users TO STDOUT", UNAVAILABLE, "no SELECT statement"),
            ("SELECT tell(password_hash) AS password_hash" + ann, UNAVAILABLE, "SQLSTATE P0001"),
            ("SELECT note(password_hash) AS password_hash, salt" + ann, UNAVAILABLE, "SQLSTATE 25006"),
            ("SELECT password_hash::int" + ann, BAD_PASSWORD, "SQLSTATE 22"),
            (LOGIN + " UNION ALL SELECT name, password_hash::int::text, salt, true FROM users", BAD_PASSWORD,
             "SQLSTATE 22")]:
        with Site(db.url, login_query=query) as broker:
            assert [broker.attempt("ann") for _ in range(2)] == [reason] * 2, query
            broker.await_log(logged)
            assert DIGEST not in broker.log() + json.dumps(ask(broker, "refused"))


@test
@reason_codes
def missing_columns_and_too_many_rows_are_failures_that_grant_nothing(db):
    db.sql(TABLES)
    everything = "SELECT 'allow' AS permission, 'all' AS action, '#' AS topic"
    for query, logged in [("SELECT permission, action FROM rules", "must return either the columns"),
                          ("SELECT 1 WHERE false", "must return either the columns"),
                          ("""SELECT *, '[{"pattern": "#"}]' AS publish_acl FROM rules""", "must return either"),
                          ("SELECT 'b' AS topic, * FROM rules", "two columns with one name"),
                          (everything + ", generate_series(1, 10001)", "more than 10000 rows: .* max_rows")]:
        with Site(db.url, rights_query=query) as broker:
            assert publish(login(broker, "ann"), "a/1") == FAILED, query
            broker.await_log(logged)
    with Site(db.url, rights_query=everything + ", generate_series(1, 10000)") as broker:
        assert publish(login(broker, "ann"), "a/1") == 0


@test
@reason_codes
def a_stored_value_that_does_not_fit_is_a_failure_and_loses_no_message(db):
    with site(db, rights_query=RIGHTS.replace("ORDER", "AND ip::inet IS NULL ORDER")) as broker:
        db.sql("ALTER TABLE rules ADD ip text")
        ann = resume(broker, "ann", 0)
        ann.subscribed("a/1", qos=1)
        ann.disconnect()
        login(broker, "chief").published("a/1", b"kept", 1)
        db.sql("UPDATE rules SET ip = '10.0.0.300'")
        ann = resume(broker, "ann", 1)
        broker.await_log("SQLSTATE 22P02")
        assert publish(login(broker, "ann", "other"), "a/2") == FAILED
        db.sql("UPDATE rules SET ip = NULL")
        ann.expect_publish("a/1", b"kept")


@test
@reason_codes
def only_the_values_of_the_client_turn_a_data_error_into_a_denial(db):
    db.sql(TABLES)
    for condition, reason in ("id = $clientid", DENIED), ("id = $clientid::text::int", DENIED), ("id = 'x'", FAILED):
        with Site(db.url, rights_query="SELECT * FROM rules WHERE %s; -- end" % condition) as broker:
            assert [publish(login(broker, "ann", "x"), "a/1") for _ in range(2)] == [reason] * 2, condition


@test
@reason_codes
def the_log_and_a_pause_name_the_database_but_reason_strings_stay(db):
    text = " has not said whether this is allowed: try again"
    with site(db, timeout="1m", rights_query=RIGHTS.replace("ORDER", "AND EXISTS (TABLE users) ORDER")) as broker:
        ann = login(broker, "ann")
        with locked(db):
            id = ann.publish("a/1", b"", 1)
            wait_until(lambda: ask(broker, "client", client="ann")[0].get("service") == "the database", 20)
        ann.expect(p.PUBACK, id=id)
        broker.change(rights_query="SELECT nothing")
        assert "the HTTP service" + text in repr(ann.expect(p.SUBACK, 25, id=ann.subscribe("a/1")).properties)
        old = login(broker, "ann", "old", 4)
        old.subscribe("a/1")
        old.expect_closed()
        broker.await_log("subscription refused: .*the database" + text)
        broker.await_log("client=old.*the database" + text)
        assert not broker.logged("HTTP service")


@test
def a_connection_that_died_while_idle_is_replaced_at_once(db):
    with site(db) as broker:
        assert broker.attempt("ann") == 0
        db.sql("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = 'vibemq auth'")
        wait_until(lambda: count_connections(db) == 0, 20)
        assert broker.attempt("ann") == 0
        broker.reload()
        wait_until(lambda: count_connections(db) == 0, 20)


@test
def prepared_statements_survive_changed_tables_and_a_pooler_that_loses_them(db):
    with site(db) as broker:
        assert broker.attempt("ann") == 0
        db.sql("ALTER TABLE users ADD note text")
        assert broker.attempt("ann") == 0
        db.sql("ALTER TABLE users ALTER name TYPE int USING ascii(name)")
        assert [broker.attempt("97") for _ in range(2)] == [0, 0]
        db.sql("ALTER TABLE users ALTER name TYPE text; INSERT INTO users VALUES ('eve')")
        assert broker.attempt("eve") == 0
        db.sql("CREATE FUNCTION forget() RETURNS int LANGUAGE plpgsql AS 'BEGIN DEALLOCATE ALL; RETURN 1; END'")
        broker.change(login_query=LOGIN.replace("*", "*, forget()"))
        assert [broker.attempt("97") for _ in range(4)] == [0] * 4


@test
@reason_codes
def the_server_ends_a_query_behind_a_lock(db):
    with site(db, timeout="500ms") as broker, locked(db):
        assert broker.attempt("ann") == UNAVAILABLE
        wait_until(lambda: count_connections(db, "wait_event_type = 'Lock'") == 0, 20)
        broker.await_log("timeout")


@test
def a_hanging_query_delays_neither_clients_nor_a_reload_nor_the_stop(db):
    with site(db, timeout="1m") as broker:
        ann = login(broker, "ann")
        assert publish(ann, "a/1") == 0
        with locked(db):
            bob = broker.begin("bob", PASSWORD, "bob")
            wait_until(lambda: count_connections(db, "wait_event_type = 'Lock'") == 1, 20)
            assert publish(ann, "a/1") == 0
            broker.reload()
            assert publish(ann, "a/2") == 0
        bob.expect(p.CONNACK, reason=0)
        with locked(db):
            broker.begin("bob")
            wait_until(lambda: count_connections(db, "wait_event_type = 'Lock'") == 1, 20)
            broker.stop()


@test
@reason_codes
def a_silent_server_times_out_and_does_not_delay_the_stop(_):
    with socket.create_server(("127.0.0.1", 0)) as silent:
        with Site("postgresql://a@127.0.0.1:%d/a" % silent.getsockname()[1], timeout="100ms") as broker:
            assert broker.attempt("ann") == UNAVAILABLE
            silent.accept()[0].close()
            broker.change(timeout="1m")
            broker.begin("ann")
            with silent.accept()[0]:
                broker.reload()
                broker.stop()


@test
@within(90)
@reason_codes
def an_outage_loses_no_session_and_shows_in_the_health_status(db):
    with site(db) as broker, Site(db.url, rights_query=None) as logins_only, Site(db.url) as rights_first:
        bob = login(rights_first, "bob")
        ann, chief = resume(broker, "ann", 0), login(broker, "chief")
        ann.subscribed("a/1", qos=1)
        ann.disconnect()
        db.stop()
        chief.published("a/1", b"during", 1)

        def is_named(one):
            assert one.attempt("ann", PASSWORD, "ann") == UNAVAILABLE
            return "the database at 127.0.0.1 keeps failing" in json.dumps(ask(one, "health"))
        wait_until(lambda: all([is_named(broker), is_named(logins_only), is_named(rights_first)]), 30)
        db.start()
        resume(broker, "ann", 1).expect_publish("a/1", b"during")
        assert publish(bob, "a/1") == DENIED and ask(rights_first, "health")[0]["health"] == "healthy"
        assert logins_only.attempt("ann") == 0 and ask(logins_only, "health")[0]["health"] == "healthy"


@test
def a_reload_in_an_outage_keeps_the_grace_but_applies_the_acl_file(db):
    with site(db, rights_grace="1h") as broker:
        ann = login(broker, "ann", will=p.Will("a/will", b""))
        assert [subscribe(ann, "a/in"), publish(ann, "a/1"), publish(ann, "a/2")] == [0, 0, 0]
        db.stop()
        broker.auth["acl"] = write_file(
            broker.dir, "acl", "roles: [{name: r, publish: [a/1, a/will], subscribe: [a/in]}]\nauthenticated: [r]\n")
        broker.reload()
        assert [publish(ann, one) for one in ("a/2", "a/1", "a/2")] == [DENIED, 0, DENIED]


@test
def a_crowd_and_other_listeners_share_the_connections_that_the_database_allows(db):
    db.sql(TABLES + "; CREATE ROLE writer LOGIN PASSWORD 'pw' IN ROLE pg_read_all_data; "
           "GRANT USAGE ON SCHEMA public TO PUBLIC")
    broker = Site(db.url.replace("admin@", "writer:pw@"), login_query=LOGIN + " AND pg_sleep(0.01) IS NOT NULL")
    other = "127.0.0.1:%d" % free_port(socket.SOCK_STREAM)
    broker.settings["listeners"].append({"address": other})
    broker.auth["listeners"] = [{"address": other, "allow_anonymous": False}]

    def admits_crowd():
        clients = [broker.begin("ann") for _ in range(24)]
        assert [one.expect(p.CONNACK, 25).reason for one in clients] == [0] * 24
        for one in clients:
            one.disconnect()
        return True
    db.sql("ALTER ROLE writer CONNECTION LIMIT 1")
    with broker:
        wait_until(lambda: admits_crowd() and broker.logged("lower max_connections.*too many connections"), 20)
        broker.open(at=1).connected("other", username="ann", password=PASSWORD)
        assert broker.attempt("ann") == 0
        db.sql("ALTER ROLE writer CONNECTION LIMIT -1")
        wait_until(lambda: admits_crowd() and count_connections(db) > 1, 20)


@test
@reason_codes
def a_listener_takes_no_connection_to_another_database(db):
    broker, other = site(db), "127.0.0.1:%d" % free_port(socket.SOCK_STREAM)
    broker.settings["listeners"].append({"address": other})
    broker.auth["listeners"] = [{"address": other, "sources": [{"postgresql": {**broker.source, "url": db.url + "2"}}]}]
    with broker:
        assert broker.attempt("ann") == 0
        client = broker.open(at=1)
        client.connect("", username="ann", password=PASSWORD)
        client.expect(p.CONNACK, 25, reason=UNAVAILABLE)


@test
def the_primary_serves_while_the_preferred_standby_is_silent(db):
    db.sql(TABLES)
    with socket.create_server(("127.0.0.1", 0)) as silent:
        url = "host=localhost,localhost port=%d,%d user=admin dbname=postgres target_session_attrs=prefer-standby"
        with Site(url % (db.port, silent.getsockname()[1]), timeout="500ms") as broker:
            wait_until(lambda: broker.attempt("ann") == 0, 20, broker.log)


@contextlib.contextmanager
def pool_behind_proxy(db):
    """Gives a broker with at least four idle connections, and the proxy that they pass."""
    db.sql(TABLES)
    port = free_port(socket.SOCK_STREAM)
    with Proxy(("127.0.0.1", port), ("127.0.0.1", db.port)) as proxy, \
            Site(db.url.replace(str(db.port), str(port)), timeout="2s",
                 login_query=LOGIN + " AND pg_sleep(0.1) IS NOT NULL") as broker:
        def opens_connections():
            for one in [broker.begin("ann") for _ in range(8)]:
                one.expect(p.CONNACK, 25)
            return count_connections(db) > 3
        wait_until(opens_connections, 30)
        yield broker, proxy


@test
@reason_codes
def connections_that_have_become_silent_cost_one_login_and_not_one_each(db):
    with pool_behind_proxy(db) as (broker, proxy):
        for connection in proxy.connections:
            connection.stop()
        assert broker.attempt("ann") == UNAVAILABLE
        wait_until(lambda: all(one.ended for one in proxy.connections), 10)
        wait_until(lambda: broker.attempt("ann") == 0, 20, broker.log)


@test
@reason_codes
def a_login_waits_once_for_a_server_that_has_gone_and_not_once_for_each_connection(db):
    with pool_behind_proxy(db) as (broker, proxy):
        n_before, proxy.stop_after = len(proxy.connections), 0
        for connection in proxy.connections:
            connection.cut()
        assert broker.attempt("ann") == UNAVAILABLE
        assert len(proxy.connections) - n_before < 3 and not broker.logged("lower max_connections.*timeout")


@test
@reason_codes
def a_missing_table_or_a_refused_connection_closes_no_other_connection(db):
    with pool_behind_proxy(db) as (broker, proxy):
        proxy.admitting = False
        for connection in [one for one in proxy.connections if not one.ended][1:]:
            connection.cut()
        assert [broker.attempt("ann") for _ in range(3)] == [0] * 3
        n_before, proxy.admitting = len(proxy.connections), True
        db.sql("ALTER TABLE users RENAME TO former")
        assert [broker.attempt("ann") for _ in range(20)] == [UNAVAILABLE] * 20
        assert len(proxy.connections) - n_before < 10


@test
def a_new_search_path_applies_when_the_tables_have_moved(db):
    db.sql(TABLES + "; CREATE ROLE writer LOGIN PASSWORD 'pw' IN ROLE pg_read_all_data")
    with Site(db.url.replace("admin@", "writer:pw@")) as broker:
        assert broker.attempt("ann") == 0
        db.sql("CREATE SCHEMA moved; ALTER TABLE users SET SCHEMA moved; ALTER TABLE rules SET SCHEMA moved; "
               "ALTER ROLE writer SET search_path = moved")
        try:
            assert broker.attempt("ann") == 0
        finally:
            db.sql("DROP SCHEMA moved CASCADE")


class PgBouncer(Server):
    user = Postgres.user

    def __init__(self, db):
        super().__init__("/usr/sbin/pgbouncer")
        self.url = db.url.replace(str(db.port), str(self.port))
        db.own(self.dir)
        db.own(write_file(self.dir, "ini", "\n".join([
            "[databases]", "postgres = host=127.0.0.1 port=%d user=admin" % db.port, "[pgbouncer]",
            "listen_addr = 127.0.0.1", "listen_port = %d" % self.port, "unix_socket_dir =", "auth_type = any",
            "pool_mode = transaction", "client_idle_timeout = 1", ""])))

    def command(self):
        return ["ini"]

    def answers(self):
        with socket.create_connection(("127.0.0.1", self.port)):
            return True


@test
def logins_outlast_a_changed_table_and_the_idle_timeout_of_pgbouncer(db):
    db.sql(TABLES)
    with PgBouncer(db) as pooler, Site(pooler.url) as broker:
        assert broker.attempt("ann") == 0
        db.sql("ALTER TABLE users ALTER password_hash TYPE varchar(200)")
        assert [broker.attempt("ann") for _ in range(3)] == [0] * 3
        wait_until(lambda: "client_idle_timeout" in pooler.log(), 20, pooler.log)
        assert broker.attempt("ann") == 0


# ---- options ----

@test
@within(90)
@reason_codes
def the_server_must_have_a_trusted_certificate_and_get_the_password(db):
    db.sql(TABLES + "; CREATE ROLE writer LOGIN SUPERUSER PASSWORD 'right:@/ one'")
    with Authority() as authority, Authority() as stranger, Site(db.url.replace("admin@", "writer@")) as broker:
        broker.change(ca=authority.path("ca.pem"), password_file=write_file(broker.dir, "pw", "right:@/ one\n"))
        assert broker.attempt("ann") == UNAVAILABLE
        broker.await_log("server does not support SSL")
        files = authority.certificate("db")
        db.settings += ["ssl=on"] + ["ssl_%s_file=%s" % (k, db.own(shutil.copy(v, db.dir))) for k, v in files.items()]
        try:
            db.stop()
            db.start()
            assert broker.attempt("ann") == 0
            broker.change(ca=stranger.path("ca.pem"))
            assert broker.attempt("ann") == UNAVAILABLE
            write_file(broker.dir, "pw", "hunter2\n")
            broker.change(ca=authority.path("ca.pem"))
            assert broker.attempt("ann") == UNAVAILABLE
            broker.await_log("password authentication failed")
            assert not broker.logged("hunter2|right:")
        finally:
            del db.settings[-3:]
            db.stop()


@test
def wrong_options_are_refused_without_showing_a_password(_):
    def check(*others, url="postgresql://127.0.0.1:1/a", status=os.EX_CONFIG, **options):
        with contextlib.closing(Site(url, **options)) as broker:
            broker.auth["sources"] += others
            assert broker.spawn(["--check-config"]).wait_exit() == status, broker.log()
            assert "hunter" not in broker.log()
            return broker.log()

    for url in "", "db", "postgresql://a:hunter%zz@h/a", "postgresql://a:x@hunter@h/a", "postgresql://a:hunter/x@h/a":
        assert "write it as postgresql://" in check(url=url)
    for query in "SELECT $1", "SELECT $password", "SELECT $usernames":
        assert "unknown parameter" in check(login_query=query)
    for query in "SELECT 'a", "SELECT /* /* */", "SELECT $username$":
        assert "has no end" in check(rights_query=query)
    assert "add login_query, rights_query, or both" in check(login_query=None, rights_query=None)
    assert "add iterations" in check(hash="pbkdf2-sha256") and "needs a hash such as" in check(iterations=5)
    assert "both cert and key" in check(cert="/dev/null") and "password_file" in check(password_file="/nonexistent")
    assert "must be the last source" in check({"http": {"url": "http://127.0.0.1:1/"}})
    assert "write $username without braces" in check(login_query="SELECT ${username}")
    for comment in "not locked AND NOT is_locked", "the owner and kind = 'x'":
        assert "seems to contain a condition" in check(login_query=LOGIN + "\nAND true -- " + comment, status=0)
    for comment in "AND NOT is_locked AND a = 1", "where the shop keeps names and hashes":
        assert "_query" not in check(login_query=LOGIN + " -- " + comment + "\nAND true", status=0)
    assert "has no parameter" in check(rights_query="TABLE rules", status=0)
    for condition in "a='%u'", "a IN ('x', '%c')", "'%u' = a", "lower(a) = lower('%u')":
        assert "placeholder of another broker" in check(login_query=LOGIN + " AND " + condition, status=0)
    assert "_query" not in check(login_query=LOGIN + " AND a = replace(b, '%u', 'x');", status=0)
    with Authority() as authority:
        files = {"ca": authority.path("ca.pem"), **authority.certificate("db")}
        os.chmod(files["key"], 0o600)
        assert "libpq" not in check(status=0, **files)
        os.chmod(files["key"], 0o644)
        assert "chmod 600" in check(status=0, **files)
        ca = pathlib.Path(files["ca"])
        ca.write_text(ca.read_text(encoding="ascii"), encoding="utf-16")
        assert "libpq will refuse the ca file" in check(status=0, ca=files["ca"])
    remote = "postgresql://a:hunter@db.invalid/a"    # --check-config does not connect
    assert "read hashes from the database at db.invalid" in check(url=remote, status=0)
    assert "read hashes" not in check(url=remote + "?sslmode=verify-full", status=0) + check(status=0)


run(empty_postgres)
