#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# boot.sh ROOT ADDRESS - process 1 of a host, in new namespaces: prepares what systemd expects, and becomes it
set -eu

[ $$ -eq 1 ]
ip address add "$2/24" dev eth0
ip link set eth0 up

mount --rbind "$1" "$1"
cd "$1"
mount -t proc proc proc
mount --bind -o ro proc/sys proc/sys
mount -t sysfs -o ro sysfs sys
mount -t cgroup2 cgroup2 sys/fs/cgroup
mount -t tmpfs -o mode=755 tmpfs run
mount -t tmpfs -o mode=755 tmpfs dev
for device in null zero full random urandom tty; do
	touch dev/$device
	mount --bind /dev/$device dev/$device
done
mkdir dev/pts
mount -t devpts -o newinstance,ptmxmode=666,gid=5 devpts dev/pts
ln -s pts/ptmx dev/ptmx
cat /proc/sys/kernel/random/uuid >run/boot_id
mount --bind run/boot_id proc/sys/kernel/random/boot_id

pivot_root . mnt
umount -l /mnt
mount --make-rshared /
exec /sbin/init
