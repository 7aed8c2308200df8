# SPDX-License-Identifier: Apache-2.0
"""strangers.py - logins that must fail where sources of users, their caches and bans meet"""
import contextlib
import hmac
import os
import stat
import time

from lib.accounts import BAD_PASSWORD, BANNED, LET_IN, NOT_AUTHORIZED, add, change, try_login
from lib.control import with_control
from lib.daemon import Daemon
from lib.issuer import make_token, try_token
from lib.service import Service
from lib.tap import run, test
from lib.users import PASSWORD, write, write_users
from lib.wait import wait_until

SECRET = "a secret of more than thirty-two bytes"
BCRYPT = "$2b$05$pQKuHpLIPgAjXJxuC440Ye3/dJ28kpkhf98Qsitsj0CFSjuhRzhRO"     # of "correct horse"


def given(_):
    return with_control(Daemon({"plugins": [{"name": "auth"}]}))


def use(broker, *sources, **options):
    broker.reload(plugins=[{"name": "auth", "sources": list(sources), **options}])


def token(secret=SECRET, **claims):
    return make_token("HS256", lambda text: hmac.digest(secret.encode(), text, "sha256"), **claims)


@test
def without_any_user_no_name_gets_in(broker):
    assert try_login(broker, "ann") == BAD_PASSWORD
    use(broker, {"users": write_users(broker)})
    assert try_login(broker, "ann") == BAD_PASSWORD


@test
def the_password_of_another_user_opens_nothing(broker):
    """The broker computes the hashes of other users, too, so that each refusal takes the same time."""
    add(broker, "ann")
    change(broker, "user-add", user="bob", hash=BCRYPT)
    for user, password in ("eve", PASSWORD), ("eve", "correct horse"), ("bob", PASSWORD), ("ann", "correct horse"):
        assert try_login(broker, user, password) == BAD_PASSWORD, (user, password)


@test
def neither_a_wrong_nor_a_former_password_is_remembered_as_right(broker):
    """The first hash is checked at once, and the second one in another thread."""
    add(broker, "ann")
    assert [try_login(broker, "ann", one) for one in ("x", "x", PASSWORD)] == [BAD_PASSWORD, BAD_PASSWORD, LET_IN]
    change(broker, "user-passwd", user="ann", hash=BCRYPT)
    assert [try_login(broker, "ann") for _ in range(2)] == [BAD_PASSWORD] * 2
    assert try_login(broker, "ann", "correct horse") == LET_IN


@test
def a_ban_holds_for_a_user_that_only_its_token_names(broker):
    use(broker, {"jwt": {"secret": write(broker, "secret", SECRET)}})
    change(broker, "ban", user="eve")
    assert [try_token(broker, token(sub=user)) for user in ("eve", "ann")] == [BANNED, LET_IN]
    assert try_login(broker, "eve", "wrong") == BANNED      # so a banned client cannot try out passwords


@test
def a_refused_token_does_not_pass_as_the_password_of_an_unknown_user(broker):
    use(broker, {"jwt": {"secret": write(broker, "secret", SECRET), "issuer": "us"}},
        listeners=[{"address": "127.0.0.1:0", "allow_unknown_users": True}])
    for wrong in token(iss="them"), token(SECRET + "x", iss="us"), token(iss="us", exp=1):
        assert try_login(broker, "alice", wrong) == BAD_PASSWORD
    assert try_login(broker, "alice", token(iss="us")) == try_login(broker, "max", "any") == LET_IN


@test
def an_unknown_user_publishes_nothing_once_its_name_is_given_to_somebody(broker):
    use(broker, listeners=[{"address": "127.0.0.1:0", "allow_unknown_users": True}])
    reader, early = broker.client("reader", username="max"), broker.client("early", username="kim")
    reader.subscribed("a")
    add(broker, "kim")
    early.publish("a")      # the broker closes its connection only a little later
    wait_until(lambda: broker.logged("disconnected: client=early"), 20, broker.log)
    reader.expect_quiet()


@test
def a_service_is_not_asked_about_a_password_that_is_missing_or_would_be_cut(broker):
    with contextlib.closing(Service()) as service:
        use(broker, {"http": {"url": service.url, "timeout": "20s"}})
        for password in None, b"secret\0more", b"\xff":
            assert try_login(broker, "200", password) == BAD_PASSWORD, password
        assert try_login(broker, None) == NOT_AUTHORIZED
        assert try_login(broker, "200") == LET_IN and len(service.questions) == 1


@test
def a_yes_of_a_service_is_remembered_only_for_the_same_login_and_not_if_it_expires(broker):
    expiring = '200 {"result":"allow","expire_at":%d}' % (time.time() + 3600)
    with contextlib.closing(Service()) as service:
        use(broker, {"http": {"url": service.url, "timeout": "20s", "cache": "10m"}})
        for user, password, client_id, n_questions in (("200", "a", "c", 1), ("200", "a", "c", 1), ("200", "b", "c", 2),
                                                       ("200", "a", "d", 3), (expiring, "a", "e", 4),
                                                       (expiring, "a", "e", 5)):
            assert try_login(broker, user, password, client_id) == LET_IN
            assert len(service.questions) == n_questions, (user, password, client_id)


@test
def only_the_owner_and_the_group_may_open_the_control_socket(broker):
    assert stat.S_IMODE(os.stat(broker.control).st_mode) == 0o660


run(given)
