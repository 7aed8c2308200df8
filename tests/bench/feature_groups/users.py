# SPDX-License-Identifier: Apache-2.0
"""users.py - users and rights in files and in the broker, their reloads and imports, and logins from each source"""
import base64
import hashlib
import hmac
import json
import os
import signal
import sys
import time

from brokers import TOP
from feature_groups.engine import Group, run_tool, settle
from feature_groups.traffic import ask, connect, ctl, dial, fetch, open_http
from lib import emqx, issuer, packet as p, scram
from lib.daemon import BUILD
from lib.exports import Hook, empty_postgres
from lib.wait import wait_until
from lib.web import TOKEN

AT_ONCE = 20
PASSWD = os.path.join(BUILD, "vibemq-passwd")
MAX_YAML_USERS = 8000           # the file may have only 100,000 values
MAX_MOSQUITTO_USERS = 10000     # its time grows with the square of the users in an ACL file


def account(name):
    return {"username": name, "password": name}


def sha256(text):
    return hashlib.sha256(text.encode()).hexdigest()


def write_passwords(run, names):
    """With one iteration, so that the hash does not hide the other costs. A user's line is always the same."""
    def line(name):
        salt = sha256(name)[:12].encode()
        hashed = hashlib.pbkdf2_hmac("sha512", name.encode(), salt, 1)
        return "%s:$7$1$%s$%s\n" % (name, base64.b64encode(salt).decode(), base64.b64encode(hashed).decode())
    return run.write("passwd", "".join(map(line, names)))


def write_acl(run, names):
    """Each user has two rules. The first is a gateway, with another rule for every fiftieth user."""
    inputs = run.inputs
    gateway = "".join("topic write %s/#\n" % inputs.branch(i) for i in range(0, len(names), 50))
    return run.write("acl", "".join("user %s\ntopic write %s\ntopic read %s/cmd/#\n%s" % (
        name, inputs.topic(i), inputs.branch(i), "" if i else gateway) for i, name in enumerate(names)))


def write_roles(run, names):
    return run.write("acl.yaml", "roles:\n%susers:\n%s" % (
        "".join('  - {name: r%d, publish: ["%s"], subscribe: ["%s/cmd/#"]}\n' % (
            i, run.inputs.topic(i), run.inputs.branch(i)) for i in range(len(names))),
        "".join("  - {name: %s, roles: [r%d]}\n" % (name, i) for i, name in enumerate(names))))


def log_in(run, row, broker, logins, finish=lambda client, i: None):
    """Each login has the arguments of CONNECT. finish() continues an exchange of AUTH packets."""
    with run.measure(row, len(logins), broker, pings=False):
        for first in range(0, len(logins), AT_ONCE):
            clients = {i: dial(broker) for i in range(first, min(first + AT_ONCE, len(logins)))}
            for i, client in clients.items():
                client.connect("c%d" % i, **logins[i])
            for i, client in clients.items():
                finish(client, i)
            for client in clients.values():
                client.expect(p.CONNACK, reason=0)
                client.disconnect()


def check_rights(run, row, broker, user, devices):
    packets = [run.inputs.packet(i, run.inputs.topic(devices[i % len(devices)])) for i in range(run.scaled(10000))]
    run.deliver(row, [broker], [run.client(broker, row, **account(user))], packets)


def reload_files(run, kind, names, write):
    broker = run.broker({"name": "auth", "users": write_passwords(run, names), "acl": write(run, names)})
    run.started(kind + "-start", len(names), broker)
    for row, now in ("-unchanged", None), ("-reload", [*names, "new"]):
        if now:
            write_passwords(run, now)
            write(run, now)
        with run.measure(kind + row, len(names), broker):
            ask(broker, "reload")
            settle(broker)
    connect(broker, "new", **account("new")).disconnect()
    return broker


def use_files(run, n):
    names = list(map(run.inputs.name, range(n)))
    run.bystander_login = account(names[1])
    if run.wants("mosquitto-files", "mosquitto-reload", "mosquitto-acl"):
        some = names[:MAX_MOSQUITTO_USERS]
        peer = run.mosquitto("password_file " + write_passwords(run, some), "acl_file " + write_acl(run, some))
        run.started("mosquitto-files", len(some), peer)
        check_rights(run, "mosquitto-acl", peer, names[0], range(0, len(some), 50))
        write_passwords(run, [*some, "new"])
        with run.measure("mosquitto-reload", len(some), peer):
            peer.process.send_signal(signal.SIGHUP)
            wait_until(lambda: "Reloading config" in peer.log(), 60, peer.log)
            settle(peer)
        connect(peer, "new", **account("new")).disconnect()
    if run.wants("yaml-start", "yaml-unchanged", "yaml-reload"):
        reload_files(run, "yaml", names[:max(2, min(n // 10, MAX_YAML_USERS))], write_roles)
    broker = reload_files(run, "files", names, write_acl)
    check_rights(run, "acl-few", broker, names[1], [1])
    check_rights(run, "acl-many", broker, names[0], range(0, n, 50))
    passwd = os.path.join(run.dir, "passwd")
    conf = run.write("mosquitto.conf", "listener 1883\npassword_file %s\nacl_file %s/acl\n" % (passwd, run.dir))
    for row, words in {"convert-conf": (sys.executable, TOP + "/contrib/mosquitto2vibemq/mosquitto2vibemq", conf),
                       "mosquitto_passwd": ("mosquitto_passwd", "-b", passwd, "one", "secret"),
                       "vibemq-passwd": (PASSWD, "-g", passwd, "two")}.items():
        if run.wants(row):
            with run.measure(row, n):
                run_tool(*words)


def manage_users(run, n):
    inputs, names = run.inputs, list(map(run.inputs.name, range(n)))

    def start():
        broker = run.broker({"name": "auth"}, run.persist, run.http)
        ask(broker, "role-set", role="device", publish=inputs.root + "/+/%u/#")
        ask(broker, "user-add", user="bystander", password="bystander", roles="device")
        return broker

    run.bystander_login = account("bystander")
    if run.wants("import-generate"):
        path = run.write("names", "".join(name + "\n" for name in names))
        with run.measure("import-generate", n, broker := start()):
            lines = ctl(broker, "user", "import", path, "--generate", "--roles", "device")
        passwords = dict(line.split(",") for line in lines)
        assert sorted(passwords) == sorted(names)
        connect(broker, "last", username=names[-1], password=passwords[names[-1]]).disconnect()
    path = run.write("users.csv", "user_id,password_hash,salt\n" + "".join(
        "%s,%s,salt\n" % (name, sha256("salt" + name)) for name in names))
    with run.measure("import", n, broker := start()):
        ctl(broker, "user", "import", path, "--roles", "device")
    http = open_http(run, broker)
    for row, action in {
            "user-add": lambda i: ask(broker, "user-add", user="new%d" % i, generate=True, roles="device"),
            "user-page": lambda _: len(ask(broker, "user-list", limit=100)) >= min(n, 100),
            "user-one": lambda i: len(ask(broker, "user-list", user=names[i % n])) == 1,
            "emqx-users": lambda _: len(json.loads(fetch(http, emqx.USERS + "?limit=100"))["data"]) >= min(n, 100),
            "emqx-rules": lambda i: fetch(http, "%s/%s" % (emqx.RULES, names[i % n]), emqx.rules(
                names[i % n], "allow publish " + inputs.topic(i)), "PUT")}.items():
        run.repeat(row, broker, action, 10)
    log_in(run, "login-stored", broker, [account(names[-1 - i % n]) for i in range(run.scaled(500))])
    broker.stop()
    run.started("users-start", n, broker.start())


def try_sources(run, n):
    inputs, names = run.inputs, list(map(run.inputs.name, range(n)))
    accounts = list(map(account, names))

    def use(row, logins, finish=lambda client, i: None, **source):
        if run.wants(row):
            log_in(run, row, run.broker({"name": "auth", "sources": [source]}), logins, finish)

    def with_token(i, algorithm, sign):
        return {"username": names[i], "password": issuer.make_token(
            algorithm, sign, sub=names[i], exp=time.time() + 86400, acl={"publish": [inputs.topic(i)]})}

    log_in(run, "login-none", run.broker(), [{}] * n)
    use("login-password", accounts, users=write_passwords(run, names))
    use("login-hs256", [with_token(i, "HS256", lambda text: hmac.digest(TOKEN.encode(), text, "sha256"))
                        for i in range(n)], jwt={"secret": run.write("secret", TOKEN), "acl_claim": "acl"})
    if run.wants("login-rs256"):
        key = issuer.Key(run.dir, 2048, "key")
        tokens = [with_token(i, "RS256", lambda text: key.sign("RS256", text)) for i in range(min(n, AT_ONCE))]
        use("login-rs256", (tokens * n)[:n], jwt={"keys": run.write("pem", key.public().decode()), "acl_claim": "acl"})
    if run.wants("login-scram"):
        run_tool(PASSWD, "-c", "-b", "-s", "-i", 4096, path := os.path.join(run.dir, "scram"), "user", "secret")
        exchanges, method = [scram.Scram("user", "secret") for _ in names], {"authentication_method": scram.METHOD}

        def answer(client, i):
            challenge = client.expect(p.AUTH).properties["authentication_data"]
            client.send(p.auth(0x18, dict(method, authentication_data=exchanges[i].final(challenge))))
        use("login-scram", [{"properties": dict(method, authentication_data=one.first())} for one in exchanges],
            answer, users=path)
    use("login-http", accounts, http={"url": run.enter_context(Hook()).url})
    if run.wants("login-postgresql"):
        db = run.enter_context(empty_postgres(None))
        db.sql("CREATE TABLE devices (name text PRIMARY KEY, password_hash text); INSERT INTO devices VALUES "
               + ", ".join(str((name, sha256(name))) for name in names))
        use("login-postgresql", accounts, postgresql={
            "url": db.url, "hash": "sha256", "login_query": "SELECT password_hash FROM devices WHERE name = $username"})


GROUPS = [
    Group("files", use_files, 5000, "users in a password file and an ACL file; a tenth of them for YAML", """
        mosquitto-files   user
        mosquitto-reload  user
        mosquitto-acl     message
        mosquitto_passwd  user
        files-start       user     mosquitto-files
        files-unchanged   user     files-reload
        files-reload      user     mosquitto-reload
        yaml-start        user     files-start
        yaml-unchanged    user     yaml-reload
        yaml-reload       user     files-reload
        acl-few           message
        acl-many          message  acl-few
        vibemq-passwd     user     mosquitto_passwd
        convert-conf      user     files-start"""),
    Group("users", manage_users, 5000, "users that the broker stores", """
        users-start      user
        import           user     users-start
        import-generate  user     import
        user-add         request
        user-page        request
        user-one         request  user-page
        emqx-users       request  user-page
        emqx-rules       request  user-add
        login-stored     login"""),
    Group("logins", try_sources, 200, "logins", """
        login-none        login
        login-password    login  login-none
        login-hs256       login  login-password
        login-rs256       login  login-password
        login-scram       login  login-password
        login-http        login  login-password
        login-postgresql  login  login-password""")]
