#!/bin/sh
# make-base.sh - builds the base image of the Dockerfile where Docker cannot download it
#
# usage: make-base.sh [MIRROR [IMAGE]]
#
# The image gets the name that the Dockerfile asks for, so that Docker does not look for it in a registry.
# Without MIRROR, or if it is empty, debootstrap uses its default.
# IMAGE names another release of Debian, such as debian:trixie-slim.
# This needs debootstrap, which has to run as root.
set -eu

image=${2:-$(sed -n 's/^FROM \([^ ]*\).*/\1/p' "$(dirname "$0")/Dockerfile" | head -n 1)}
suite=${image#debian:}
suite=${suite%-slim}

# Files that Debian's slim images do not contain either.
dpkg_excludes() {
	cat <<-'TEXT'
		path-exclude /usr/share/doc/*
		path-include /usr/share/doc/*/copyright
		path-exclude /usr/share/info/*
		path-exclude /usr/share/lintian/*
		path-exclude /usr/share/locale/*
		path-exclude /usr/share/man/*
	TEXT
}

# Without this, the caches of apt would be the largest part of a small image.
apt_conf() {
	cat <<-'TEXT'
		Dir::Cache::pkgcache "";
		Dir::Cache::srcpkgcache "";
		DPkg::Post-Invoke { "rm -f /var/cache/apt/archives/*.deb || true"; };
	TEXT
}

# With these, `apt-get upgrade` in an image installs security updates.
apt_sources() {
	echo "deb $mirror $suite main"
	echo "deb $mirror $suite-updates main"
	echo "deb ${mirror%/*}/debian-security $suite-security main"
}

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
trap 'exit 1' HUP INT TERM
root=$work/root

debootstrap --variant=minbase "$suite" "$root" ${1:+"$1"}
mirror=$(awk '$1 == "deb" { sub("/+$", "", $2); print $2; exit }' "$root/etc/apt/sources.list")
[ -n "$mirror" ] || {
	echo 'make-base.sh: debootstrap has named no mirror in /etc/apt/sources.list' >&2
	exit 1
}

dpkg_excludes >"$root/etc/dpkg/dpkg.cfg.d/slim"
apt_conf >"$root/etc/apt/apt.conf.d/slim"
apt_sources >"$root/etc/apt/sources.list"
find "$root/usr/share/doc" -type f ! -name copyright -delete
find "$root/usr/share/doc" -depth -type d -empty -delete
for folder in info lintian locale man; do
	find "$root/usr/share/$folder" -mindepth 1 -delete 2>/dev/null || true
done
rm -f "$root"/var/cache/apt/archives/*.deb "$root"/var/cache/apt/*.bin "$root"/var/log/*.log
find "$root/var/lib/apt/lists" -type f -delete
# debootstrap copied these from this machine.
rm -f "$root/etc/hostname" "$root/etc/resolv.conf"

tar -C "$root" --numeric-owner -c . | docker import -c 'CMD ["bash"]' - "$image"
