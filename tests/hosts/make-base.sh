#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# make-base.sh FOLDER - installs the system of the hosts. They cannot download, so it has all that the packages need.
set -eu

packages=systemd-sysv,dbus,openssl,mosquitto-clients,libglib2.0-0,libjson-glib-1.0-0,libyaml-0-2,libargon2-1
packages=$packages,libcurl4,libisal2,libpq5,librdkafka1,libsqlite3-0,ca-certificates

rm -rf "$1.new"
mkdir -p "$1.new"
debootstrap --variant=minbase --include=$packages bookworm "$1.new"
# These units concern the kernel or the console, which belong to the real machine.
chroot "$1.new" systemctl mask systemd-sysctl systemd-binfmt systemd-modules-load systemd-random-seed systemd-pstore \
	console-getty getty-static proc-sys-fs-binfmt_misc.automount timers.target e2scrub_reap \
	sys-kernel-debug.mount sys-kernel-tracing.mount
rm -f "$1.new/var/lib/dbus/machine-id"
: >"$1.new/etc/machine-id"
: >"$1.new/etc/resolv.conf"
: >"$1.new/etc/apt/sources.list"
mv "$1.new" "$1"
