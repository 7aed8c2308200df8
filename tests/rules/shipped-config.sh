#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# shipped-config.sh - checks that vibemqd and its plugins accept etc/vibemqd.yaml, also with all
# options uncommented, and that they refuse mistakes in it.
set -u

shipped=$VMQ_TOP_SRCDIR/etc/vibemqd.yaml
dir=$(mktemp -d) || exit 1
trap 'rm -rf "$dir"' EXIT
n=0

# report NAME STATUS: prints the result of a test.
report()
{
	n=$((n + 1))
	if [ "$2" -eq 0 ]; then
		echo "ok $n - $1"
	else
		echo "not ok $n - $1"
		sed 's/^/# /' "$dir/out"
	fi
}

# check FILE: returns the exit status of vibemqd, whose output is in $dir/out.
check()
{
	VMQ_PLUGIN_DIR=$VMQ_TOP_BUILDDIR/.libs "$VMQ_TOP_BUILDDIR/vibemqd" --check-config -c "$1" \
		>"$dir/out" 2>&1
}

# is_refused FILE TEXT: vibemqd prints TEXT, and its exit status is EX_CONFIG.
is_refused()
{
	check "$1"
	[ $? -eq 78 ] && grep -qF "$2" "$dir/out"
}

echo 1..5

check "$shipped"
report "the shipped file is accepted" $?

# In a comment one space follows the "#". In a commented-out option none follows, or the two or more by
# which the option is indented. The files that the options name are created.
sed 's/^#\([^ ]\|  \)/\1/; s|/etc/vibemq/|'"$dir/|" "$shipped" >"$dir/all.yaml"
: >"$dir/passwd"
: >"$dir/factory.password"
echo "a key that has 32 characters or more" >"$dir/cluster.secret"
echo a-token-that-has-32-characters-or-more >"$dir/http.token"
cp "$VMQ_TOP_SRCDIR/plugins/auth/acl.yaml" "$dir/acl.yaml"
check "$dir/all.yaml"
report "it is accepted with every option uncommented" $?

sed 's/gossip_interval/gosip_interval/' "$dir/all.yaml" >"$dir/typo.yaml"
is_refused "$dir/typo.yaml" 'unknown key "gosip_interval", did you mean "gossip_interval"?'
report "an unknown key of a plugin is refused, and the correct one is named" $?

VIBEMQ__PLUGINS__AUTH__MAX_PENDING=0
export VIBEMQ__PLUGINS__AUTH__MAX_PENDING
is_refused "$dir/all.yaml" 'VIBEMQ__PLUGINS__AUTH__MAX_PENDING: max_pending: 0 is out of range'
report "a wrong value in an environment variable is refused, and the variable is named" $?
unset VIBEMQ__PLUGINS__AUTH__MAX_PENDING

is_refused "$dir/none.yaml" "$dir/none.yaml: No such file or directory"
report "a missing file is an error" $?
