#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
# installed.sh - runs the packages with the libraries of a newer Debian; this is `./dev installed`
#
# usage: installed.sh IMAGE FOLDER
#
# The packages in FOLDER are installed in a new container, which calls this script again with --inside. There a
# client logs in from PostgreSQL, and gets the result of a rule with json_set().
set -euo pipefail

fail() {
	cat /tmp/log >&2
	echo "./dev installed: $*" >&2
	exit 1
}

install_packages() {
	printf '#!/bin/sh\nexit 101\n' >/usr/sbin/policy-rc.d
	chmod +x /usr/sbin/policy-rc.d
	apt-get update -qq
	DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends \
		./vibemq*.deb postgresql mosquitto-clients >/dev/null
	dpkg-query -W vibemqd libsqlite3-0 libpq5
}

start_database() {
	/etc/init.d/postgresql start
	su - postgres -c 'psql -q -v ON_ERROR_STOP=1' <<-'SQL'
		CREATE TABLE devices AS SELECT 'pump7' AS name, encode(sha256('secret'), 'hex') AS password_hash;
		CREATE USER broker PASSWORD 'reader';
		GRANT SELECT ON devices TO broker;
	SQL
	install -m 640 -g vibemq /dev/stdin /etc/vibemq/db.password <<<reader
}

start_broker() {
	cat >/etc/vibemq/conf.d/zz-test.yaml <<-'YAML'
		plugins:
		  - name: auth
		    sources:
		      - postgresql:
		          url: postgresql://broker@localhost/postgres
		          password_file: /etc/vibemq/db.password
		          hash: sha256
		          login_query: SELECT password_hash FROM devices WHERE name = $username
		  - name: export
		    to:
		      - topics: [in]
		        republish: out
		        select: SELECT json_set(data, '$.user', username) AS out_payload FROM message
	YAML
	install -d -o vibemq -g vibemq /run/vibemq /var/lib/vibemq
	: >/tmp/log
	RUNTIME_DIRECTORY=/run/vibemq STATE_DIRECTORY=/var/lib/vibemq \
		runuser -u vibemq -- vibemqd -c /etc/vibemq/vibemqd.yaml >>/tmp/log 2>&1 &
	SECONDS=0
	until grep -q 'broker: ready' /tmp/log; do
		if ! kill -0 $! || [ $SECONDS -gt 120 ]; then
			fail 'the broker does not start'
		fi
		sleep 0.2
	done
}

check() {
	local result login=(-u pump7 -P secret -q 1)
	mosquitto_sub "${login[@]}" -c -i reader -t out -E || fail 'a user of the database cannot log in'
	! mosquitto_pub -u pump7 -P wrong -t in -m '{}' 2>/dev/null || fail 'a wrong password is accepted'
	mosquitto_pub "${login[@]}" -t in -m '{"deg":4}'
	result=$(mosquitto_sub "${login[@]}" -c -i reader -t out -C 1 -W 60) || fail 'the rule has no result'
	[ "$result" = '{"deg":4,"user":"pump7"}' ] || fail "the rule's result is $result"
	echo 'A login from PostgreSQL and a rule with json_set() work.'
}

if [ "$1" = --inside ]; then
	install_packages
	start_database
	start_broker
	check
else
	here=$(realpath "$(dirname "$0")")
	cd "$2"
	tar -c --exclude='*-dbgsym_*' --exclude='vibemq-dev_*' vibemq*.deb -C "$here" installed.sh |
		docker run --rm --interactive --workdir /packages "$1" sh -ec 'tar -x; ./installed.sh --inside </dev/null'
fi
