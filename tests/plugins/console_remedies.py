#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""console_remedies.py - commands in the broker's sentences become links or code, and names forge neither"""
import json

from lib.accounts import change
from lib.console import given, look, open_page
from lib.tap import config, run, test, within
from lib.users import LASTING


def get_links(browser, selector):
    return browser.evaluate("[...document.querySelectorAll(%s)].map((a) => [a.innerText, decodeURIComponent(a.hash)])"
                            % json.dumps(selector + " a"))


@test
@within(240)
@config(limits={"max_inflight": 1, "health_max_wait": "1s"})
def a_remedy_links_to_its_subject_whose_name_forges_nothing(broker):
    names = ["`vibemqctl", 'a `vibemqctl bans` "bans" max_x; the client b %41']
    for name in names:
        broker.client(name, clean=False, properties=LASTING).subscribed("t", qos=1)
    for _ in range(2):
        broker.client().published("t", b"", 1)
    browser = open_page(broker, "Overview")
    browser.sees(".problems", "is stuck")
    links = get_links(browser, ".verdict") + get_links(browser, ".problems")
    assert sorted(link for _, link in links) == sorted(
        page + name for page in ("#/client?id=", "#/queue?queue=") for name in names), links
    assert set(browser.texts("code")) == {"limits.health_max_wait"}
    look(browser, "overview-remedies")
    browser.click(".verdict a", "Queue")
    browser.lists(".messages td.main", ["t"])
    change(broker, "ban", client="`vibemqctl bans`")
    browser.click("nav a", "History")
    browser.sees(".events td", "`vibemqctl bans`")
    browser.sees(".events a")
    assert all(link.removeprefix("#/client?id=") in names for _, link in get_links(browser, ".events"))
    look(browser, "history-remedies")
    browser.evaluate("location.hash = '#/why?topic=`vibemqctl bans`/%2B&to=x&from=y'")
    browser.sees(".note", '"`vibemqctl bans`/+" is not a topic name')


# A reason, its remedy, and what the console makes of that; [links] and <code> are marked.
REMEDIES = [
    ("many messages of the export a have become dead letters",
     "mend that, and run `vibemqctl dead-letters resend '$export/a'`",
     "Mend that, and use “Send again” on the page [Dead letters #/letters?of=$export/a]."),
    ("the group $share/g/t has dead letters", "run `vibemqctl dead-letters resend NAME`",
     "Use “Send again” on the page [Dead letters #/letters?of=$share/g/t]."),
    ("the export a fails", '"vibemqctl exports" shows why; raise max_refusals',
     "The page [Rules and exports #/exports?at=a] shows why; raise <max_refusals>. "
     "Options are set in the configuration file."),
    ("the client a\\x20b in m/ holds a job of the group $share/g/t that", "`vibemqctl kick ID --end-session` helps",
     "“End session” on the page [Client #/client?id=a b] helps."),
    ("the client a has been away", "`vibemqctl client ID` tells why; or run `vibemqctl kick ID --end-session`",
     "The page [Client #/client?id=a] tells why; or use “End session” on the page [Client #/client?id=a]."),
    ("the queue of the client `a in m/ is full", "see `vibemqctl queues --by full`",
     "See the page [Queue #/queue?queue=`a&mount_point=m/]."),
    ("the group $share/g/t has no member", "end it with `vibemqctl kick GROUP --end-session`",
     "End it with “End group” on the page [Shared subscriptions #/groups?at=$share/g/t]."),
    ("n is down", "see `vibemqctl cluster`, or run `vibemqctl cluster remove NODE`",
     "See the page [Cluster #/cluster], or run <vibemqctl cluster remove NODE> (in a shell)."),
    ("x", "try `vibemqctl groups --all`, or vibemqctl kick '$export/NAME'",
     "Try <vibemqctl groups --all> (in a shell), or <vibemqctl kick '$export/NAME'> (in a shell)."),
    ("x", '"bans" lists client=`vibemqctl bans`', "The page [Bans #/bans] lists client=`vibemqctl bans`.")]


@test
@within(240)
def commands_in_remedies_become_links_or_code(broker):
    browser = open_page(broker, "Overview")
    browser.evaluate("""import('./console/remedy.js').then(({explain_remedy}) => window.shown = %s.map(
        ([reason, remedy]) => [...explain_remedy(remedy, reason).childNodes].map((node) => node.data ?? (node.hash
            ? `[${node.text} ${decodeURIComponent(node.hash)}]` : `<${node.textContent}>`)).join('')))"""
                     % json.dumps(REMEDIES))
    shown = browser.until(lambda: browser.evaluate("window.shown"), "the remedies")
    assert shown == [text for _, _, text in REMEDIES], shown


run(given)
