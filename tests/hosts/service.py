# SPDX-License-Identifier: Apache-2.0
"""service.py - the Debian packages on hosts with systemd

`./dev hosts` runs this. A disk is a bind mount, which waits until the test creates /run/plugged.
"""
import contextlib
import os
import re
import signal
import textwrap

from hosts.host import ADDRESSES, TOP, call, isolate
from hosts.packages import (PACKAGES, await_sound, from_readme, host_with_packages, install, install_command,
                            main_process)
from lib.tap import Test, run, test, tests, within

DATA, PRIVATE = "/var/lib/vibemq", "/var/lib/private/vibemq"
OVERRIDE = "/etc/systemd/system/vibemqd.service.d/override.conf"
WARNING = "vibemqd is not ready after 60 s"
DISK_SERVICE = """[Unit]
DefaultDependencies=no
[Service]
Type=oneshot
ExecStart=sh -c 'until [ -e /run/plugged ]; do sleep 0.2; done'
"""


def new_host(stack, name="node1"):
    host = host_with_packages(stack, name)
    host.write("/etc/systemd/system/disk.service", DISK_SERVICE)
    host.boot()
    host.run("mkdir /disk; touch /run/plugged")
    return host


def override(host, text):
    host.write(OVERRIDE, text)
    host.run("systemctl daemon-reload")


def form_cluster(stack):
    hosts = [new_host(stack, name) for name in ADDRESSES]
    for host in hosts:
        install(host)
        host.write(from_readme(r"`(/etc/vibemq/conf\.d/.*?)`"), from_readme(r"(?s)```yaml\n(.*?)```"))
        host.run(from_readme(r"((?:    echo .*\n)+)"))
        host.write("/etc/vibemq/conf.d/test-clients.yaml",
                   "plugins: [{name: auth, allow_anonymous: true, all_topics: true}]\n")
    hosts[0].run(from_readme(r"    (openssl rand .*)"))
    secret = from_readme(r"secret_file: /(\S+)")
    for host in hosts[1:]:
        call("cp", "-p", hosts[0].root / secret, host.root / secret)
    for host in hosts:
        host.run(from_readme(r"`(systemctl restart .*?)`"))
    await_sound(hosts)
    return hosts


@contextlib.contextmanager
def keeping_messages(*hosts):
    """Each host gets a queued and a retained message, which have to outlast the steps in this context."""
    text = os.urandom(8).hex()
    for host in hosts:
        host.run(f"""mosquitto_sub -i $HOSTNAME -c -q 1 -t queued/$HOSTNAME -E
                     mosquitto_pub -q 1 -t queued/$HOSTNAME -m {text}
                     mosquitto_pub -q 1 -t retained/$HOSTNAME -m {text} -r""")
    yield
    for host in hosts:
        assert host.run("mosquitto_sub -i $HOSTNAME -c -q 1 -t other -C 1 -W 60") == text
        assert host.run("mosquitto_sub -i $HOSTNAME -t retained/$HOSTNAME -C 1 -W 60") == text


# ---- disks ----

def list_in_fstab(host, folder):
    host.write("/etc/fstab", f"/disk {folder} none bind,nofail,x-systemd.requires=disk.service\n")


def list_in_unit(host, folder):
    unit = host.run(f"systemd-escape --path --suffix=mount {folder}")
    host.write("/etc/systemd/system/" + unit, "[Unit]\nRequires=disk.service\nAfter=disk.service\n"
               f"[Mount]\nWhat=/disk\nWhere={folder}\nOptions=bind,nofail\n")
    host.run("systemctl add-wants multi-user.target " + unit)


def move_to_disk(host, list_disk=list_in_fstab, folder=DATA):
    host.run(f"systemctl stop vibemqd; mv {DATA}/* /disk")
    list_disk(host, folder)
    host.run(f"systemctl daemon-reload; mount --bind /disk {folder}; systemctl start vibemqd")


def reboot_with_late_disk(*hosts):
    for host in hosts:
        host.run("systemctl stop --no-block vibemqd")
    for host in hosts:
        host.turn_off()
    for host in hosts:
        host.boot()
        host.await_success("systemctl is-active network-online.target; systemctl is-active systemd-logind")
        host.run("systemctl list-jobs | grep 'vibemqd.service *start *waiting'; touch /run/plugged")
    for host in hosts:
        host.await_success("systemctl is-active vibemqd")


# ---- tests ----

@test
@within(600)
def the_cluster_of_the_readme_outlasts_late_disks_and_an_upgrade(stack):
    hosts = form_cluster(stack)
    for host in hosts:
        move_to_disk(host)
        await_sound(hosts)
    with keeping_messages(*hosts):
        reboot_with_late_disk(*hosts)
        await_sound(hosts)
        for host in hosts:
            process = main_process(host)
            assert WARNING not in install(host)
            assert main_process(host) != process
            await_sound(hosts)


@test
@within(600)
def a_broker_with_data_grows_to_three_nodes_as_the_guide_says(stack):
    guide = (TOP / "docs/running-a-cluster.md").read_text()
    recipe = re.search(r"(?ms)^## Grow from one node to three$(.*?)^## ", guide)[1]
    name, listing = re.search(r"(?s)`(/etc/\S+/nodes\.yaml)`.*?```yaml\n(.*?) *```", guide).groups()
    old, *new = hosts = [new_host(stack, name) for name in ADDRESSES]
    for host in hosts:
        install(host)
    old.run("""echo 'plugins: [{name: auth}]' >/etc/vibemq/conf.d/passwords.yaml; systemctl restart vibemqd
               vibemqctl role set all --publish '#' --subscribe '#'; echo secret | vibemqctl user add ann --roles all
               mosquitto_sub -u ann -P secret -i office -c -q 1 -t queued -E
               mosquitto_pub -u ann -P secret -q 1 -t queued -m before
               mosquitto_pub -u ann -P secret -q 1 -t retained -m kept -r""")
    for step in re.split(r"(?m)^\d\. ", recipe)[1:]:
        for host in (host for host in hosts if host.name in step.partition(",")[0]):
            if "`nodes.yaml`" in step:
                host.write(name, textwrap.dedent(listing))
            if "fetch `config.tar`" in step:
                call("cp", old.root / "root/config.tar", host.root / "root")
            host.run("\n".join(re.findall(r"(?m)^ +# (.*)", step)))
    new[0].run("mosquitto_pub -u ann -P secret -q 1 -t queued -m after")
    await_sound(hosts)
    old.turn_off(signal.SIGKILL)
    new[1].await_success("vibemqctl clients | grep office")
    assert new[1].run("mosquitto_sub -u ann -P secret -i office -c -q 1 -t other -C 2 -W 60") == "before\nafter"
    for host in new:
        assert host.run("mosquitto_sub -u ann -P secret -t retained -C 1 -W 60") == "kept"
        assert "not authorised" in host.attempt("mosquitto_pub -t door -m open").stdout


@test
@within(300)
def an_upgrade_names_the_mistake_that_keeps_a_stopped_broker_from_starting(stack):
    host = new_host(stack)
    assert "journalctl" not in install(host)
    host.write("/etc/vibemq/conf.d/tuning.yaml", "limits: {max_inflihgt: 64}\n")
    host.run("systemctl stop vibemqd")
    assert "max_inflihgt" in install(host)


@test
@within(300)
def an_upgrade_fails_and_leaves_the_broker_running_until_its_configuration_is_accepted(stack):
    host = new_host(stack)
    install(host)
    process = main_process(host)
    host.write("/etc/vibemq/conf.d/network.yaml", "listeners: [{address: 0.0.0.0:1884, allow_anonymous: false}]\n")
    with keeping_messages(host):
        failed = host.attempt(install_command())
        assert failed.returncode != 0 and "next start will be refused" in failed.stdout, failed.stdout
        assert "network.yaml:1" in failed.stdout and main_process(host) == process, failed.stdout
        host.run("vibemqctl health; systemctl --failed | grep -q vibemqd && exit 1; rm /etc/vibemq/conf.d/network.yaml")
        host.run("dpkg --configure -a")
        assert host.run("dpkg --audit") == "" and main_process(host) != process


@test
@within(300)
def an_upgrade_checks_with_the_user_the_variables_and_the_credentials_of_the_service(stack):
    host = new_host(stack)
    install(host)
    host.run("""groupadd keys; umask 077; echo WORKERS=2 >/etc/default/broker
                echo secret | vibemq-passwd -c /root/passwd anna; install -m 640 -g keys /root/passwd /etc/passwords""")
    host.write("/etc/vibemq/conf.d/own.yaml", """
workers: ${WORKERS}
listeners: [{address: "${ADDRESS}"}, {address: "unix:/run/vibemq/mqtt.sock"}]
plugins:
  - name: auth
    sources:
      - users: /etc/passwords
      - users: ${CREDENTIALS_DIRECTORY}/passwd
      - users: /run/credentials/vibemqd.service/passwd
""")
    override(host, "[Service]\nSupplementaryGroups=keys\nEnvironmentFile=/etc/default/broker\n"
                   "Environment=ADDRESS=0.0.0.0:1884\nLoadCredential=passwd:/root/passwd\n")
    host.run("systemctl restart vibemqd")
    assert "refused" not in install(host)
    host.run("chgrp root /etc/passwords")
    assert "/etc/passwords" in host.attempt(install_command()).stdout
    host.run("mosquitto_pub -u anna -P secret --unix /run/vibemq/mqtt.sock -q 1 -t lamp -m on")


@test
@within(300)
def an_upgrade_takes_the_data_from_nobody(stack):
    """Debian 12 has no systemd that would give it to nobody."""
    host = new_host(stack)
    install(host)
    for before, after in ("disable", "true"), ("stop", "systemctl start vibemqd"):
        with keeping_messages(host):
            host.run(f"systemctl {before} vibemqd; chown -R nobody:nogroup {DATA}")
            install(host)
            assert host.run(f"find {DATA} ! -user vibemq -o ! -group vibemq") == ""
            host.run(after)


@test
@within(300)
def a_fresh_host_passes_the_smoke_test(stack):
    host = new_host(stack)
    host.run("apt install --yes ./build/deb/vibemq{d,-auth,-bridge,-cluster,-export,-http,-receipts,-sparkplug}_*.deb")
    host.write("/root/smoke", (TOP / "contrib/debian/tests/smoke").read_text())
    host.run("sh smoke")


@test
@within(600)
def an_upgrade_without_a_quorum_ends_and_the_node_goes_on_starting(stack):
    hosts = form_cluster(stack)
    with keeping_messages(*hosts):
        for host in hosts[1:]:
            host.run("systemctl kill -s STOP vibemqd")
        assert install(hosts[0]).count(WARNING) == 1
        for host in hosts[1:]:
            host.run("systemctl kill -s CONT vibemqd")
        await_sound(hosts)


@test
@within(300)
def a_disk_can_be_mounted_before_the_installation_and_during_a_purge(stack):
    host = new_host(stack)
    host.run(f"mount --mkdir --bind /disk {DATA}")
    for _ in range(2):
        install(host)
        host.run("systemctl is-active vibemqd; ls /disk/*.wal; apt purge --yes vibemqd")
        assert host.run("ls /disk") == ""


@test
@within(300)
def the_recipe_for_another_path_waits_for_its_disk(stack):
    manual = (TOP / "man/vibemq-persist.7").read_text()
    host = new_host(stack)
    install(host)
    list_in_fstab(host, "/srv")
    host.run("mount /srv; " + re.search(r"(install -d .*) ,", manual)[1])
    override(host, re.search(r"(?s)(\[Unit\].*?)\.Ed", manual)[1])
    host.run("echo '    path: /srv/vibemq' >>/etc/vibemq/conf.d/persist.yaml; systemctl restart vibemqd")
    with keeping_messages(host):
        reboot_with_late_disk(host)


@test
@within(300)
def the_unit_of_the_source_needs_no_user_and_waits_for_its_disk(stack):
    unit = (TOP / "etc/vibemqd.service.in").read_text()
    host = new_host(stack)
    host.run("dpkg -x build/deb/vibemqd_*.deb files; rm -r files/lib files/usr/lib/*.d; cp -r files/* /")
    host.write("/etc/systemd/system/vibemqd.service",
               unit.replace("@sbindir@", "/usr/sbin").replace("@bindir@", "/usr/bin")
               .replace("@confdir@", "/etc/vibemq"))
    host.run("systemctl enable --now vibemqd; ! grep vibemq /etc/passwd")
    with keeping_messages(host):
        move_to_disk(host)
        reboot_with_late_disk(host)


@test
@within(300)
def a_capability_opens_port_443_and_the_audit_names_an_operator(stack):
    host = new_host(stack)
    install(host)
    host.write("/etc/vibemq/conf.d/web.yaml", "listeners: [{address: 127.0.0.1:443}]\n")
    override(host, "[Service]\nAmbientCapabilities=CAP_NET_BIND_SERVICE\nCapabilityBoundingSet=CAP_NET_BIND_SERVICE\n")
    host.run("systemctl restart vibemqd; mosquitto_pub -p 443 -q 1 -t lamp -m on")
    host.run("useradd -u 1234 -G vibemq anna; runuser -u anna vibemqctl reload")
    host.await_success("vibemqctl timeline | grep uid=1234")


@test
@within(300)
def systemctl_fails_if_the_broker_refuses_a_reload(stack):
    host = new_host(stack)
    install(host)
    host.run("systemctl reload vibemqd")
    host.run("systemd-run --unit other systemd-socket-activate -l 127.0.0.1:1884 true")
    host.await_success("grep -q :075C /proc/net/tcp")
    host.write("/etc/vibemq/conf.d/more.yaml", "listeners: [{address: 127.0.0.1:1884}]\n")
    assert host.attempt("systemctl reload vibemqd").returncode != 0
    host.await_success("journalctl -u vibemqd | grep 'vibemqctl: .*1884'")
    host.run("systemctl is-active vibemqd; systemctl stop other")
    host.run("rm /run/vibemq/control.sock; systemctl reload vibemqd")      # it sends the signal instead
    host.await_success("mosquitto_pub -h 127.0.0.1 -p 1884 -q 1 -t lamp -m on")


# ---- tests with the packages of an earlier release ----

@within(300)
def data_outlasts_an_upgrade_and_the_way_back_before_and_after_a_disk_is_added(stack):
    host = new_host(stack)
    install(host, "old")
    for folder in "build/deb", "old", "build/deb":
        with keeping_messages(host):
            install(host, folder)
    host.run(f"test ! -L {DATA}; test ! -e {PRIVATE}")
    assert host.run(f"find {DATA} ! -user vibemq") == ""
    with keeping_messages(host):
        move_to_disk(host)
        reboot_with_late_disk(host)
        override(host, "[Service]\nDynamicUser=no\n")
        install(host, "old")
        reboot_with_late_disk(host)


@within(300)
def data_on_a_disk_outlasts_an_upgrade_and_the_way_back(stack, list_disk, follows_link, is_mounted):
    host = new_host(stack)
    install(host, "old")
    move_to_disk(host, list_disk, host.run(f"realpath {DATA}") if follows_link else DATA)
    for folder in "build/deb", "old":
        with keeping_messages(host):
            if not is_mounted:
                host.run(f"systemctl stop vibemqd; umount {DATA}/")
            install(host, folder)
        with keeping_messages(host):
            reboot_with_late_disk(host)


@within(300)
def a_purge_after_an_upgrade_leaves_the_disk_ready_for_a_new_installation(stack):
    host = new_host(stack)
    install(host, "old")
    move_to_disk(host)
    install(host)
    host.run("apt purge --yes vibemqd; test ! -e " + os.path.dirname(OVERRIDE))
    assert host.run("ls /disk") == ""
    install(host)
    with keeping_messages(host):
        reboot_with_late_disk(host)


@within(300)
def an_upgrade_leaves_the_broker_its_folder_if_a_policy_forbids_the_restart(stack):
    host = new_host(stack)
    install(host, "old")
    host.run(r"printf '#!/bin/sh\nexit 101\n' | install /dev/stdin /usr/sbin/policy-rc.d")
    process = host.run("systemctl show --value -p MainPID vibemqd")
    with keeping_messages(host):
        install(host)
        host.run(f"systemctl reload vibemqd; nsenter -m -t {process} test -w {DATA}; systemctl restart vibemqd")


@within(300)
def an_upgrade_leaves_a_disabled_service_off(stack):
    host = new_host(stack)
    install(host, "old")
    with keeping_messages(host):
        host.run("systemctl disable --now vibemqd")
        install(host)
        host.run("! systemctl is-active vibemqd")
        move_to_disk(host)


if PACKAGES["old"]:
    test(data_outlasts_an_upgrade_and_the_way_back_before_and_after_a_disk_is_added)
    for case, arguments in {"in fstab": (list_in_fstab, False, True),
                            "in fstab by its real path": (list_in_fstab, True, True),
                            "in fstab, not mounted": (list_in_fstab, False, False),
                            "in a mount unit": (list_in_unit, True, True),
                            "in a mount unit, not mounted": (list_in_unit, True, False)}.items():
        tests.append(Test(data_on_a_disk_outlasts_an_upgrade_and_the_way_back, arguments, f" ({case})"))
    test(a_purge_after_an_upgrade_leaves_the_disk_ready_for_a_new_installation)
    test(an_upgrade_leaves_the_broker_its_folder_if_a_policy_forbids_the_restart)
    test(an_upgrade_leaves_a_disabled_service_off)

isolate()
run(given=lambda _: contextlib.ExitStack())
