#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# root.sh ARCHITECTURE FOLDER PACKAGE… - unpacks Debian's packages of another architecture, with what
# they depend on, into a folder for a cross compiler and qemu-user
#
# apt keeps its lists in that folder, so the machine gets no second architecture, and root is not needed.
set -eu
architecture=$1 root=$2
shift 2
[ "$(cat "$root/.packages" 2>/dev/null)" != "$*" ] || exit 0

state=$root/apt
rm -rf "$root"
mkdir -p "$state/lists/partial" "$state/archives/partial" "$root/usr/lib"
ln -s usr/lib "$root/lib"
: >"$state/status"

private_apt() {
	apt-get -qq -o APT::Architecture="$architecture" -o APT::Architectures="$architecture" \
		-o Dir::State="$state" -o Dir::State::status="$state/status" -o Dir::Cache="$state" \
		-o Acquire::Languages=none -o APT::Sandbox::User="$(id -un)" "$@"
}

# A source of somebody else may not have this architecture. If one of Debian's fails, the next step says so.
private_apt update || true
private_apt install --download-only --no-install-recommends -y "$@" >/dev/null
for package in "$state"/archives/*.deb; do
	# Programs, such as Python for GLib's tools, are of no use here.
	case ${package##*/} in lib* | zlib* | check_* | *dev_*) ;; *) continue ;; esac
	dpkg-deb --fsys-tarfile "$package" | tar -x -C "$root" --keep-directory-symlink --exclude=./usr/share/doc
done
rm -r "$state"

find "$root" -type l -lname '/*' | while read -r link; do
	ln -sfn "$root$(readlink "$link")" "$link"
done
echo "$*" >"$root/.packages"
