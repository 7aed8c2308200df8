# SPDX-License-Identifier: Apache-2.0
"""tables.py - the guide's example with PostgreSQL, and the recipes for the tables of other brokers, do what they say

Only the database's address and the folder are replaced. The tables have the columns that the other brokers document.
"""
import base64
import contextlib
import ctypes
import hashlib
import os
import re
import subprocess
import textwrap
import time

from lib import packet as p
from lib.control import vibemqctl, with_control
from lib.daemon import Daemon
from lib.exports import empty_postgres, write_file
from lib.guide import PASSWORD, TOP, commands_of
from lib.tap import reason_codes, run, test, within
from lib.users import PASSWORD as LOCAL_PASSWORD, write_users
from lib.wait import wait_until

GUIDE, SQL_PAGE = ((TOP / "docs" / name).read_text(encoding="utf-8")
                   for name in ("users-and-tls.md", "sql-recipes.md"))
BAD_LOGIN, UNAVAILABLE, NOT_AUTHORIZED = 0x86, 0x88, 0x87


def section(page, heading):
    """With its subsections."""
    return page.split("\n## %s\n" % heading)[1].partition("\n## ")[0]


def files_of(text):
    return dict(re.findall(r"`/etc/vibemq/(\S+\.yaml)`(?:.+\n)+\n```yaml\n([^`]*)", text))


EXAMPLE = section(GUIDE, "Users in PostgreSQL")
SOURCE, EITHER = "conf.d/auth-sql.yaml", "conf.d/auth-either.yaml"
FILES = {**files_of(EXAMPLE), **files_of(section(GUIDE, "Password and ACL files"))}
RECIPES = dict(re.findall(r"## Tables of (.*)\n[^#]*?```yaml\n([^`]*)", SQL_PAGE))


def make_broker(db, files, **settings):
    broker = with_control(Daemon(settings))
    os.mkdir(os.path.join(broker.dir, "conf.d"))
    write_file(broker.dir, "db.password", re.search(r"db\.password <<<(.*)", EXAMPLE)[1] + "\n")
    write_users(broker, "wall")
    for name, text in files.items():
        text = text.replace("localhost/fleet", "127.0.0.1:%d/postgres" % db.port)
        write_file(broker.dir, name, text.replace("/etc/vibemq", broker.dir))
    return broker


def attempt(broker, user, password=PASSWORD, client_id=None, at=0):
    client = broker.open(at=at)
    client.connect(client_id or user, username=user, password=password)
    client.code = client.expect(p.CONNACK, 30).reason
    return client


def login(broker, *arguments, **options):
    client = attempt(broker, *arguments, **options)
    assert client.code == 0, (arguments, client.code, broker.log())
    return client


def may_publish(client, topic, qos=1, retain=False):
    id = client.publish(topic, b"", qos, retain=retain)
    reason = client.expect(p.PUBACK if qos == 1 else p.PUBREC, 30, id=id).reason
    assert reason in (0, 0x10, NOT_AUTHORIZED), (topic, reason)
    return reason != NOT_AUTHORIZED


def may_subscribe(client, topic):
    (reason,) = client.expect(p.SUBACK, 30, id=client.subscribe(topic, qos=1)).reasons
    assert reason in (1, NOT_AUTHORIZED), (topic, reason)
    client.expect(p.UNSUBACK, id=client.unsubscribe(topic))
    return reason == 1


def check(client, publish="", subscribe=""):
    """A topic with "!" before it must be denied, and the others allowed."""
    for may, topics in (may_publish, publish), (may_subscribe, subscribe):
        got = [("" if may(client, topic) else "!") + topic for topic in topics.replace("!", "").split()]
        assert got == topics.split(), (may.__name__, got)


# ---- the example ----

def create_example(db):
    db.sql(re.search(r"```sql\n([^`]*)", EXAMPLE)[1])


def with_short_cache():
    return {SOURCE: FILES[SOURCE] + " " * 10 + "rights_cache: 1s\n"}


@test
@within(120)
def the_commands_of_the_example_print_what_the_guide_shows(db):
    create_example(db)
    commands = [pair for pair in commands_of(EXAMPLE) if pair[0].startswith("mosquitto_pub")]
    assert [bool(lines) for _, lines in commands] == [False, True]
    with make_broker(db, {SOURCE: FILES[SOURCE]}) as broker:
        for command, lines in commands:
            done = subprocess.run([*command.split(), "-h", broker.addresses[0][0], "-p", str(broker.addresses[0][1])],
                                  stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
            assert done.stdout.splitlines() == lines, (done.stdout, broker.log())
        check(login(broker, "pump7"), "!config/pump7", "config/pump7 !config/+ !sensors/pump7/t")
        assert attempt(broker, "pump7", "wrong").code == attempt(broker, "pump8").code == BAD_LOGIN
    assert db.sql("SELECT DISTINCT privilege_type FROM information_schema.table_privileges "
                  "WHERE grantee = 'broker'") == [("SELECT",)]


@test
@within(120)
def a_deleted_device_is_disconnected_without_a_reload(db):
    create_example(db)
    with make_broker(db, with_short_cache()) as broker:
        pump = login(broker, "pump7")
        check(pump, "sensors/pump7/t")
        db.sql("DELETE FROM devices")
        assert attempt(broker, "pump7", client_id="other").code == BAD_LOGIN
        pump.expect_closed(NOT_AUTHORIZED, timeout=30)


@test
@within(120)
@reason_codes
def in_an_outage_a_revoked_right_lasts_until_the_device_is_kicked(db):
    create_example(db)
    with make_broker(db, with_short_cache()) as broker:
        pump = login(broker, "pump7")
        check(pump, "sensors/pump7/t")
        db.sql("DELETE FROM rights")
        db.stop()
        assert attempt(broker, "pump7", client_id="other").code == UNAVAILABLE
        time.sleep(2)   # until rights_cache has passed; longer does no harm
        check(pump, "sensors/pump7/t")
        vibemqctl(broker, "kick", "pump7")
        pump.expect(p.DISCONNECT)
        db.start()
        wait_until(lambda: attempt(broker, "pump7").code == 0, 60, broker.log)
        check(login(broker, "pump7"), "!sensors/pump7/t")


@test
@within(120)
def local_accounts_and_devices_have_their_own_rights_only_with_either(db):
    create_example(db)
    with make_broker(db, {name: text for name, text in FILES.items() if name != EITHER}) as broker:
        check(login(broker, "wall", LOCAL_PASSWORD), subscribe="!sensors/#")
        check(login(broker, "pump7"), "!sensors/pump7/t")
    with make_broker(db, FILES) as broker:
        wall, pump = login(broker, "wall", LOCAL_PASSWORD), login(broker, "pump7")
        check(wall, "!sensors/pump7/t", "!config/pump7")
        check(pump, "!sensors/pump8/t", "config/pump7 !sensors/#")
        wall.subscribed("sensors/#", qos=1)
        pump.published("sensors/pump7/t", b"21", 1)
        wall.taken("sensors/pump7/t", b"21", qos=1)
        db.stop()
        check(login(broker, "wall", LOCAL_PASSWORD, "second"), subscribe="sensors/#")


@test
@within(120)
def the_acl_file_also_gives_roles_to_users_of_the_database(db):
    create_example(db)
    acl, warned = FILES["acl.yaml"], re.search(r"`(authenticated: .*?)`", EXAMPLE)[1]
    for text in acl + warned, acl.replace("name: wall", "name: pump7"), acl.replace("name: wall", "prefix: pump"):
        with make_broker(db, {**FILES, "acl.yaml": text}) as broker:
            check(login(broker, "pump7"), subscribe="sensors/#")


# ---- the recipes ----

def insert(db, table, *rows):
    with contextlib.closing(db.driver.connect(db.url)) as connection, connection, connection.cursor() as cursor:
        for row in rows:
            cursor.execute("INSERT INTO %s VALUES %%s" % table, (row,))


def with_recipe(db, recipe, **settings):
    """The recipe takes the place of the example's hash and queries."""
    if not db.sql("SELECT 1 FROM pg_roles WHERE rolname = 'broker'"):
        db.sql(re.search("CREATE USER .*", EXAMPLE)[0])
    db.sql("GRANT SELECT ON ALL TABLES IN SCHEMA public TO broker")
    rest = re.sub(r"(?m)^ +(hash|\w+_query): .*\n", "", FILES[SOURCE])
    return make_broker(db, {SOURCE: rest + textwrap.indent(recipe, " " * 10)}, **settings)


def checks_password(broker, user, **options):
    assert not broker.logged("warn +(settings|auth: .*_query)"), broker.log()
    assert attempt(broker, user, "wrong", **options).code == BAD_LOGIN
    return login(broker, user, **options)


def sha256(text):
    return hashlib.sha256(text.encode()).hexdigest()


def bcrypt(db):
    db.sql("CREATE EXTENSION IF NOT EXISTS pgcrypto")
    return db.sql("SELECT crypt('%s', gen_salt('bf'))" % PASSWORD)[0][0]


@test
def each_recipe_has_a_test(_):
    assert list(RECIPES) == ["EMQX 5", "EMQX 4", "VerneMQ", "mosquitto-go-auth"]
    assert SQL_PAGE.count("```yaml") == len(RECIPES)


def create_emqx5(db):
    db.sql("""CREATE TABLE mqtt_user (id serial PRIMARY KEY, username text NOT NULL UNIQUE, password_hash text NOT NULL,
                  salt text NOT NULL, is_superuser boolean DEFAULT false, created timestamptz DEFAULT now());
              CREATE TABLE mqtt_acl (id serial PRIMARY KEY, username text NOT NULL, permission text NOT NULL,
                  action text NOT NULL, topic text NOT NULL, qos smallint, retain smallint)""")


@test
@within(120)
def the_tables_of_emqx_5_grant_what_emqx_grants(db):
    create_emqx5(db)
    insert(db, "mqtt_user (username, password_hash, salt, is_superuser)",
           *((name, sha256(PASSWORD + "NaCl"), "NaCl", name == "root") for name in ("ann", "bob", "odd", "root")))
    insert(db, "mqtt_acl (username, permission, action, topic, qos, retain)", *(("ann", *row) for row in (
        ("deny", "all", "a/key", None, None), ("allow", "all", "a/#", None, None), ("deny", "all", "a/b", None, None),
        ("allow", "publish", "u/${username}/${clientid}", None, None), ("allow", "publish", "p/%u", None, None),
        ("allow", "subscribe", "eq e/#", None, None), ("allow", "publish", "q", 1, 0),
        ("allow", "publish", "moved/#", None, None), ("deny", "publish", "moved/key", None, None))),
        ("odd", "allow", "all", "#", None, None), ("odd", "deny", "all", "${zone}/#", None, None))
    db.sql("UPDATE mqtt_acl SET qos = NULL WHERE topic = 'moved/#'")
    with with_recipe(db, RECIPES["EMQX 5"]) as broker:
        ann = checks_password(broker, "ann", client_id="c1")
        check(ann, "a/b !a/key u/ann/c1 !u/bob/c1 !u/ann/c2 p/%u !p/ann q !e/1 moved/1 !moved/key !other",
              "a/b $share/g/a/b !a/key !a/# e/# !e/1 !q !#")
        assert not may_publish(ann, "q", qos=2) and not may_publish(ann, "q", retain=True)
        check(login(broker, "bob"), "!a/b", "!a/b")
        check(login(broker, "odd"), "!a/b", "!a/b")
        check(login(broker, "root"), "a/key", "#")


@test
@within(120)
def the_other_hashes_of_emqx_5_work_with_the_options_of_the_table(db):
    create_emqx5(db)
    queries = re.sub(r"(?m)^(hash|salt_position): .*\n", "", RECIPES["EMQX 5"])
    slow, salted = bcrypt(db).replace("$2a$", "$2b$"), ("NaCl" + PASSWORD).encode()
    for options, hashed, salt in (
            ("hash: plain\nsalt_position: prefix\n", salted.decode(), "NaCl"),
            *(("hash: %s\nsalt_position: prefix\n" % name, hashlib.new(digest, salted).hexdigest(), "NaCl")
              for name, digest in (("md5", "md5"), ("sha", "sha1"), ("sha512", "sha512"))),
            ("hash: auto\nsalt_position: suffix\n", slow, slow[:29]),
            ("hash: pbkdf2-sha256\niterations: 4096\nsalt_position: suffix\n",
             hashlib.pbkdf2_hmac("sha256", PASSWORD.encode(), b"NaCl", 4096).hex(), "NaCl")):
        db.sql("DELETE FROM mqtt_user")
        insert(db, "mqtt_user (username, password_hash, salt)", ("ann", hashed, salt))
        with with_recipe(db, options + queries) as broker:
            checks_password(broker, "ann")


@test
@within(120)
def the_tables_of_emqx_4_grant_what_emqx_grants(db):
    db.sql("""CREATE TABLE mqtt_user (id serial PRIMARY KEY, is_superuser boolean, username varchar(100),
                  password varchar(100), salt varchar(40));
              CREATE TABLE mqtt_acl (id serial PRIMARY KEY, allow integer, ipaddr varchar(60), username varchar(100),
                  clientid varchar(100), access integer, topic varchar(100))""")
    insert(db, "mqtt_user (username, password, salt, is_superuser)", ("root", sha256(PASSWORD), None, True),
           ("salty", sha256("NaCl" + PASSWORD), "NaCl", None),
           *((name, sha256(PASSWORD), "unused", None) for name in ("ann", "bob", "odd", "wide", "$sys", "+")))
    insert(db, "mqtt_acl (allow, ipaddr, username, clientid, access, topic)",
           (1, None, "$all", None, 2, "all/#"), (0, None, "ann", None, 2, "all/key"),
           (0, None, "ann", None, 3, "a/early"), (1, None, "ann", None, 3, "a/#"), (1, None, "ann", None, 1, "read"),
           (1, None, "$all", None, 3, "u/%u/%c/%u"), (1, None, "ann", None, 2, "part-%u"),
           (1, None, "ann", None, 1, "eq e/%u/#"), (1, "", "ann", "c1", 2, "both"), (1, None, None, "c1", 2, "client"),
           (1, "127.0.0.1", None, None, 2, "here"), (1, "192.0.2.1", "ann", None, 2, "there"),
           (1, "127.0.0.0/8", "ann", None, 2, "net"), (1, "127.0.0.0/8", None, None, 2, "unselected"),
           (1, "$all", None, None, 2, "unselected"), (1, None, "odd", None, 2, "${username}"),
           (1, None, "wide", None, 1, "#"), (0, None, "wide", None, 1, "eq #"),
           (0, "10.0.0.*", "ann", None, 2, "a/invalid"),
           *((1, one, "ann", None, 2, "invalid") for one in (
               "127.0.0.*", "127.0.0.300", "127.0.0.1/33", "127.0.0.1.", "1.2.3.4.5", "1234", ":::", "1::2::3", "1:2",
               "::1/129", "12345::", "1:2:3:4::5:6:7:8", "1:2:3:4:5:6:7:8:9", "::1:", "$all")),
           *((0, one, "ann", None, 2, "a/elsewhere") for one in (
               "192.0.2.255", "10.0.0.0/8", "::", "::1", "2001:DB8::/32", "1:2:3:4:5:6:7:8/128", "1:2:3::5:6:7:8")))
    with with_recipe(db, RECIPES["EMQX 4"]) as broker:
        ann = checks_password(broker, "ann", client_id="c1")
        check(ann,
              "all/1 !all/key a/early !read u/ann/c1/ann !u/bob/c1/bob part-%u !part-ann both client here !there net "
              "!unselected !other !invalid !a/invalid a/elsewhere", "!all/1 a/# read e/%u/# !e/ann/# !e/%u/1")
        ann.disconnect()
        check(login(broker, "ann", client_id="c2"), "!both !client")
        check(login(broker, "bob", client_id="c1"), "all/key !a/1 !both client here !net")
        check(login(broker, "wide"), subscribe="a/# !# !$SYS/#")
        check(login(broker, "odd"), "!odd")
        check(login(broker, "$sys"), "!all/1 !here")
        check(login(broker, "+", client_id="c3"), "all/1 !u/ann/c3/ann")
        check(login(broker, "root"), "other", "#")
    salted = RECIPES["EMQX 4"].replace("is_superuser", "salt, is_superuser") + "salt_position: prefix\n"
    with with_recipe(db, salted) as broker:
        checks_password(broker, "salty")


@test
@within(120)
def an_updated_row_keeps_the_place_that_it_has_for_emqx(db):
    """A scan of an index finds the row at its old place, although the row has a new ctid."""
    create_emqx5(db)
    insert(db, "mqtt_user (username, password_hash, salt)", ("ann", sha256(PASSWORD), ""))
    db.sql("""ALTER TABLE mqtt_user ADD password text; UPDATE mqtt_user SET password = password_hash;
              ALTER TABLE mqtt_acl ADD allow int, ADD access int DEFAULT 3, ADD ipaddr text, ADD clientid text;
              CREATE INDEX ON mqtt_acl (username); CREATE INDEX ON mqtt_acl (ipaddr);
              CREATE INDEX ON mqtt_acl (clientid)""")
    insert(db, "mqtt_acl (username, permission, allow, action, topic)", ("ann", "deny", 1, "all", "old"),
           ("ann", "allow", 0, "all", "key"), ("ann", "allow", 1, "all", "free"))
    db.sql("UPDATE mqtt_acl SET topic = 'key' WHERE topic = 'old'")
    for name in "EMQX 5", "EMQX 4":
        with with_recipe(db, RECIPES[name]) as broker:
            db.sql("ALTER ROLE broker SET enable_seqscan = off")
            check(login(broker, "ann"), "!key free")


@test
@within(120)
def the_table_of_vernemq_grants_what_vernemq_grants(db):
    db.sql("""CREATE TABLE vmq_auth_acl (mountpoint varchar(10), client_id varchar(128), username varchar(128),
                  password varchar(128), publish_acl json, subscribe_acl json,
                  PRIMARY KEY (mountpoint, client_id, username))""")
    hashed = bcrypt(db)
    insert(db, "vmq_auth_acl", *((mount, client, user, hashed, *lists) for mount, client, user, *lists in (
        ("", "*", "ann", '[{"pattern": "any"}]', None),
        ("", "c1", "ann", '[{"pattern": "u/%u/%c"}, {"pattern": "q", "max_qos": 1, "allowed_retain": false}]',
         '[{"pattern": "a/+"}]'),
        ("plant", "c1", "ann", '[{"pattern": "inside"}]', "[]"), ("", "bob", "bob", "[]", "[]"),
        ("", "group", "group", '[{"pattern": "a"}]', '[{"pattern": "$share/g/a"}]'),
        ("", "nil", "nil", None, None), ("", "odd", "odd", '[{"pattern": "a", "max_payload_size": 1}]', "[]"))))
    listeners = [{"address": "127.0.0.1:0"}, {"address": "127.0.0.1:0", "mount_point": "plant/"}]
    with with_recipe(db, RECIPES["VerneMQ"], listeners=listeners) as broker:
        assert attempt(broker, "ann").code == BAD_LOGIN
        db.sql("CREATE TABLE tenants AS SELECT * FROM vmq_auth_acl WHERE mountpoint <> ''; "
               "DELETE FROM vmq_auth_acl WHERE mountpoint <> ''")
        ann = login(broker, "ann", client_id="c1")
        check(ann, "q")
        db.sql("INSERT INTO vmq_auth_acl TABLE tenants")
        check(ann, "!u/ann/c1")
    listeners[0]["mount_point"] = "_default/"
    with with_recipe(db, RECIPES["VerneMQ"], listeners=listeners) as broker:
        ann = checks_password(broker, "ann", client_id="c1")
        check(ann, "u/ann/c1 !u/ann/c2 q !any !inside !a/1", "a/1 a/+ $share/g/a/1 !a/# !q")
        assert not may_publish(ann, "q", qos=2) and not may_publish(ann, "q", retain=True)
        ann.disconnect()
        check(login(broker, "ann", client_id="c2"), "any !q", "!any !a/1")
        check(login(broker, "ann", client_id="c1", at=1), "inside !any !q", "!a/1")
        assert attempt(broker, "bob", client_id="c2").code == attempt(broker, "bob", at=1).code == BAD_LOGIN
        for user in "bob", "group", "nil", "odd":
            check(login(broker, user), "!a", "!a")


def go_auth_pbkdf2(digest, size, salt, shown_salt):
    key = hashlib.pbkdf2_hmac(digest, PASSWORD.encode(), salt, 100000, size)
    return "PBKDF2$%s$100000$%s$%s" % (digest, shown_salt.decode(), base64.b64encode(key).decode())


def go_auth_argon2id():
    text, size = ctypes.create_string_buffer(200), ctypes.c_size_t
    assert ctypes.CDLL("libargon2.so.1").argon2id_hash_encoded(
        3, 4096, 2, PASSWORD.encode(), size(len(PASSWORD)), os.urandom(16), size(16), size(32), text, size(200)) == 0
    return text.value.decode()


@test
@within(120)
def the_tables_of_go_auth_grant_no_more_than_mosquitto_grants(db):
    db.sql("""CREATE TABLE test_user (id bigserial PRIMARY KEY, username varchar(100) NOT NULL,
                  password_hash varchar(200) NOT NULL, is_admin boolean NOT NULL);
              CREATE TABLE test_acl (id bigserial PRIMARY KEY, test_user_id bigint NOT NULL REFERENCES test_user,
                  topic varchar(200) NOT NULL, rw int NOT NULL)""")
    salt = os.urandom(16)
    insert(db, "test_user", (1, "ann", go_auth_pbkdf2("sha512", 64, salt, base64.b64encode(salt)), False),
           (2, "bob", bcrypt(db), False), (3, "root", go_auth_argon2id(), True),
           (4, "short", go_auth_pbkdf2("sha256", 32, salt, base64.b64encode(salt)), False),
           (5, "text", go_auth_pbkdf2("sha512", 32, b"sixteen letters!", b"sixteen letters!"), False))
    insert(db, "test_acl (test_user_id, topic, rw)", (1, "read", 1), (1, "write", 2), (1, "all/+", 3), (1, "sub", 4),
           (1, "pair/#", 1), (1, "pair/#", 4), (1, "u/%u/dev-%c", 3), (1, "none", 0), (1, "eq text", 3),
           (1, "${username}", 3), (2, "#", 4), (2, "news", 1))
    listeners = [{"address": "127.0.0.1:0"}, {"address": "127.0.0.1:0", "mount_point": "plant/"}]
    with with_recipe(db, RECIPES["mosquitto-go-auth"], listeners=listeners) as broker:
        check(checks_password(broker, "ann", client_id="c1"),
              "!read write all/1 !sub !pair/1 u/ann/dev-c1 !u/ann/dev-c2 !none !text !ann",
              "!read !write all/+ !all/# !sub pair/# u/ann/dev-c1 !none !news")
        check(login(broker, "ann", client_id="c2", at=1), "!write", "!all/1")
        check(checks_password(broker, "bob"), "!news !write", "news !# !read")
        check(checks_password(broker, "root"), "other", "#")
        check(checks_password(broker, "short"), "!write", "!all/1")
    with with_recipe(db, RECIPES["mosquitto-go-auth"] + "salt_encoding: text\n") as broker:
        checks_password(broker, "text")


@contextlib.contextmanager
def new_database(one):
    with empty_postgres(one) as db:
        db.sql("DROP ROLE IF EXISTS broker; GRANT USAGE ON SCHEMA public TO PUBLIC")    # as in a new database
        yield db


run(given=new_database)
