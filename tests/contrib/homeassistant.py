# SPDX-License-Identifier: Apache-2.0
"""homeassistant.py - contrib/homeassistant, with clients that do what the real ones do by default

Home Assistant (components/mqtt) subscribes with QoS 0, and shows what retained messages describe. Zigbee2MQTT
(lib/mqtt.ts) and ESPHome (components/mqtt) publish these messages, and wills that say that they are gone.
"""
import os
import shutil
import subprocess

from lib import daemon, packet as p
from lib.tap import run, test, versions, within

FILES = os.path.join(os.environ["VMQ_TOP_SRCDIR"], "contrib", "homeassistant")
TOOL = os.path.join(daemon.BUILD, "vibemq-passwd")
USERS = ("homeassistant", "zigbee2mqtt", "livingroom", "kitchen")
BIRTH = "homeassistant/status"
BRIDGE = "zigbee2mqtt/bridge/state"
LAMP = "homeassistant/light/0x00158d0001/light/config"
SENSOR = "homeassistant/sensor/livingroom/temperature/config"


class Home(daemon.Daemon):
    """A broker with the files, installed as README.md says, but in a folder and at a port of its own."""

    def __init__(self, _):
        super().__init__()
        self.settings = {}
        os.mkdir(os.path.join(self.dir, "conf.d"))
        with open(os.path.join(FILES, "homeassistant.yaml"), encoding="utf-8") as file:
            text = file.read()
        for theirs, ours in (("0.0.0.0:1883", "127.0.0.1:0"), ("/etc/vibemq/passwd", self.dir + "/passwd"),
                             ("/etc/vibemq/acl.yaml", self.dir + "/acl.yaml"),
                             ("name: persist", "name: persist\n    path: %s/state" % self.dir)):
            assert text.count(theirs) == 1, theirs
            text = text.replace(theirs, ours)
        with open(os.path.join(self.dir, "conf.d", "homeassistant.yaml"), "w", encoding="utf-8") as file:
            file.write(text)
        shutil.copy(os.path.join(FILES, "acl.yaml"), self.dir)
        for i, user in enumerate(USERS):
            subprocess.run([TOOL, *["-c"][i:], os.path.join(self.dir, "passwd"), user], input=b"secret", stderr=subprocess.DEVNULL, check=True)

    def homeassistant(self, version=4, keep_alive=60):
        will = p.Will(BIRTH, b"offline")
        return self.client("7aGVkyh7pRzV3Wm2NHWy7z", version, keep_alive=keep_alive, will=will,
                           username="homeassistant", password="secret")

    def zigbee2mqtt(self, version=4, keep_alive=60):
        will = p.Will(BRIDGE, b'{"state":"offline"}', qos=1, retain=True)
        one = self.client("mqttjs_8b2a1f04", version, keep_alive=keep_alive, will=will, username="zigbee2mqtt",
                          password="secret")
        one.published(BRIDGE, b'{"state":"online"}', qos=1, retain=True)
        one.subscribed("zigbee2mqtt/#")
        one.taken(BRIDGE, b'{"state":"online"}', retain=1)
        return one

    def esphome(self, name="livingroom", **how):
        will = p.Will(name + "/status", b"offline", retain=True)
        one = self.client(name + "-84fce6123456", 4, clean=False, keep_alive=15, will=will, username=name,
                          password="secret", **how)
        one.subscribed("esphome/discover", qos=2)
        one.subscribed("esphome/ping/" + name, qos=2)
        one.published("esphome/discover/" + name, b'{"name":"%s"}' % name.encode(), retain=True)
        one.published(name + "/status", b"online", retain=True)
        return one


@test
@versions(4, 5)
def homeassistant_finds_devices_and_commands_them(home, version):
    bridge, device = home.zigbee2mqtt(version), home.esphome()
    bridge.published(LAMP, b'{"name":"lamp"}', qos=1, retain=True)
    device.published(SENSOR, b'{"name":"temperature"}', retain=True)
    device.subscribed("livingroom/switch/relay/command")
    one = home.homeassistant(version)
    one.subscribed("homeassistant/light/+/+/config", "homeassistant/sensor/+/+/config", "esphome/discover/#")
    found = {packet.topic: packet.retain for packet in (one.expect(p.PUBLISH) for _ in range(3))}
    assert found == {LAMP: 1, SENSOR: 1, "esphome/discover/livingroom": 1}, found
    bridge.subscribed(BIRTH)
    one.published(BIRTH, b"online")
    bridge.expect_publish(BIRTH, b"online")
    one.published("zigbee2mqtt/lamp/set", b'{"state":"ON"}')
    bridge.expect_publish("zigbee2mqtt/lamp/set", b'{"state":"ON"}')
    one.published("livingroom/switch/relay/command", b"ON")
    device.expect_publish("livingroom/switch/relay/command", b"ON")


@test
def homeassistant_learns_what_is_gone(home):
    bridge, device, one = home.zigbee2mqtt(), home.esphome(), home.homeassistant()
    one.subscribed(BRIDGE)
    one.expect_publish(BRIDGE, b'{"state":"online"}')
    one.subscribed("livingroom/status")
    one.expect_publish("livingroom/status", b"online")
    bridge.drop()
    one.expect_publish(BRIDGE, b'{"state":"offline"}')
    device.drop()
    one.expect_publish("livingroom/status", b"offline")


@test
def the_broker_still_knows_the_devices_after_a_restart(home):
    home.zigbee2mqtt().published(LAMP, b'{"name":"lamp"}', qos=1, retain=True)
    home.esphome().published(SENSOR, b'{"name":"temperature"}', retain=True)
    home.stop()
    home.start()
    one = home.homeassistant()
    one.subscribed("homeassistant/+/+/+/config")
    assert {one.expect(p.PUBLISH, retain=1).topic for _ in range(2)} == {LAMP, SENSOR}
    home.esphome(session_present=1)


@test
def the_description_of_many_devices_fits_into_one_message(home):
    devices = b"x" * (5 << 20)
    bridge, one = home.zigbee2mqtt(), home.homeassistant()
    bridge.publish("zigbee2mqtt/bridge/devices", devices, retain=True)
    bridge.expect_publish("zigbee2mqtt/bridge/devices", devices)
    one.subscribed("zigbee2mqtt/bridge/devices")
    one.expect_publish("zigbee2mqtt/bridge/devices", devices)


@test
@within(120)
def homeassistant_may_read_late_what_all_devices_publish_at_once(home):
    bridge, one = home.zigbee2mqtt(keep_alive=0), home.homeassistant(keep_alive=0)      # they send no pings
    one.subscribed("homeassistant/#")
    topics = ["homeassistant/sensor/0x%016x/battery/config" % i for i in range(10000)]
    ids = [bridge.publish(topic, b"x" * 3000, qos=1, retain=True) for topic in topics]
    for id in ids:
        bridge.expect_ack(p.PUBACK, id)
    assert [one.expect(p.PUBLISH).topic for _ in topics] == topics


@test
def a_device_can_only_speak_for_itself(home):
    kitchen = home.esphome("kitchen")
    kitchen.subscribed("kitchen/switch/relay/command")
    kitchen.subscribe("livingroom/#")
    kitchen.expect(p.SUBACK, reasons=[0x80])
    one = home.homeassistant()
    one.subscribed("#")
    for topic in ("livingroom/switch/relay/command", SENSOR, BIRTH, "zigbee2mqtt/lamp/set"):
        kitchen.publish(topic, b"ON")
    kitchen.publish("kitchen/sensor/temperature/state", b"21.5")
    seen = []
    while not seen or seen[-1].retain or seen[-1].topic != "kitchen/sensor/temperature/state":
        seen.append(one.expect(p.PUBLISH))
    assert all(packet.retain for packet in seen[:-1]), seen


@test
def nobody_connects_without_a_password(home):
    for how in ({}, {"username": "livingroom"}, {"username": "livingroom", "password": "wrong"}):
        stranger = home.open(5)
        stranger.connect("stranger", **how)
        stranger.expect_rejected(0x86, 0x87)


run(given=Home)
