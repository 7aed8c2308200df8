#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
# container.sh - runs the two commands of the README in a new container; this is `./dev container`
#
# usage: container.sh IMAGE user|root
#
# The container has Docker's default rights, and a copy of the files that git does not ignore. It calls this
# script again, with --set-up and then with --commands. The logs of the tests come to build-container/logs.
set -euo pipefail

fail() {
	echo "./dev container: $*" >&2
	exit 1
}

# run_container IMAGE USER
run_container() {
	local status=0
	container=$(docker create --interactive --workdir /src "$1" \
		sh -ec "tar -x --no-same-owner; exec tests/cross/container.sh --set-up $2 </dev/null")
	trap 'docker rm --force "$container" >/dev/null' EXIT
	git ls-files -z --cached --others --exclude-standard | tar -c --null --ignore-failed-read -T - |
		docker start --attach --interactive "$container" || status=$?
	rm -rf build-container
	mkdir build-container
	docker cp "$container:/src/build-test/logs" build-container >/dev/null 2>&1 || true
	return $status
}

# set_up USER: adds nothing but the user and sudo, as ./dev has to install the rest.
set_up() {
	if [ "$1" != root ]; then
		apt-get update -qq
		DEBIAN_FRONTEND=noninteractive apt-get install -y -qq sudo >/dev/null
		useradd --create-home --shell /bin/bash "$1"
		echo "$1 ALL=(ALL) NOPASSWD: ALL" >"/etc/sudoers.d/$1"
		chown -R "$1:" .
	fi
	su --login "$1" -c 'cd /src && tests/cross/container.sh --commands'
}

try_cluster() {
	local cluster output
	output=$(mktemp)
	./dev cluster > >(tee "$output") 2>&1 &
	cluster=$!
	until grep -q '^Ctrl-C' "$output"; do
		kill -0 $cluster 2>/dev/null || fail './dev cluster has ended'
		sleep 1
	done
	timeout 60 mosquitto_pub -p 1884 -q 1 -r -t test/hello -m hello
	[ "$(mosquitto_sub -p 1883 -t 'test/#' -C 1 -W 60)" = hello ] ||
		fail 'a message from node2 has not reached node1'
	echo 'A message from node2 has reached node1.'
	kill $cluster
	wait $cluster
}

case $1 in
--set-up) set_up "$2" ;;
--commands)
	try_cluster
	./dev test
	;;
*) run_container "$@" ;;
esac
