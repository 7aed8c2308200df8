#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# calls.sh - checks who calls whom in plugins/cluster, by the symbols of its object files.
#
# layers.sh checks the includes, but a header may declare what a file of another folder defines. Each
# rule reads the uses, and prints a line for each violation. It is also run on uses that violate it.
set -u

dir=$(mktemp -d) || exit 1
trap 'rm -rf "$dir"' EXIT
n=0
folders=$(sed -n "s/^cluster_folders='\(.*\)'$/\1/p" "$VMQ_TOP_SRCDIR/tests/rules/layers.sh")

# part SOURCE: its name without ".c". The files of a few engines share a NAME_priv.h, and are one part.
part()
{
	case ${1%%_*} in
	gossip/gossip | ownership/claims | migration/move | migration/moves | replication/keeper | failover/agent)
		echo "${1%%_*}"
		;;
	*) echo "${1%.c}" ;;
	esac
}

# object SOURCE: its object file in a library. Those that only a test links may be outdated.
object()
{
	for file in "$VMQ_TOP_BUILDDIR/plugins/cluster/$(dirname "$1")"/.libs/*"_la-$(basename "$1" .c).o"; do
		[ ! -f "$file" ] || { echo "$file" && return 0; }
	done
	return 1
}

# Prints "PART SYMBOL TYPE", as nm has them.
symbols()
{
	(cd "$VMQ_TOP_SRCDIR/plugins/cluster" && find . -name '*.c') | cut -c 3- | sort | while read -r source; do
		if file=$(object "$source") && nm -gP "$file" >"$dir/one" && [ -s "$dir/one" ]; then
			sed "s|^|$(part "$source") |" "$dir/one"
		else
			echo "$source: has no object file with symbols; build it first" >>"$dir/missing"
		fi
	done
}

# Makes "USER PROVIDER SYMBOL" of that.
uses()
{
	awk '$3 == "U" { wanted[$1 " " $2] = $2; next }
	{ provider[$2] = $1 }
	END {
		for (use in wanted) {
			split(use, user, " ")
			if (wanted[use] in provider && provider[wanted[use]] != user[1])
				print user[1], provider[wanted[use]], wanted[use]
		}
	}' | sort
}

no_folder_calls_a_later_one()
{
	awk -v folders="$folders" '
	function rank(part) { return sub(/\/.*/, "", part) ? ranks[part] : top }
	BEGIN { top = split(folders, names, " ") + 1; for (i in names) ranks[names[i]] = i + 0 }
	!rank($1) || rank($1) < rank($2) { print $1 ": may not use " $3 " of " $2 }'
}

no_parts_call_each_other_in_a_circle()
{
	cut -d ' ' -f 1,2 | tsort 2>&1 >"$dir/sorted" |
		sed -n 's/^tsort: \([^ :]*\)$/\1: is in a circle of parts that call each other/p'
}

# check RULE PART…: the plugin has no violation, and of the example on the standard input these parts have one.
check()
{
	rule=$1
	shift
	n=$((n + 1))
	found=$(uses | $rule | cut -d : -f 1 | LC_ALL=C sort -u | tr '\n' ' ')
	{
		cat "$dir/missing"
		[ -s "$dir/uses" ] || echo "no calls were found at all"
		[ "$found" = "$* " ] || echo "in the example the rule finds \"$found\" instead of \"$* \""
		$rule <"$dir/uses"
	} >"$dir/errors"
	[ -s "$dir/errors" ] && result='not ok' || result=ok
	echo "$result $n - $(echo "$rule" | tr _ ' ')"
	sed 's/^/# /' "$dir/errors"
}

echo 1..2
: >"$dir/missing"
symbols | uses >"$dir/uses"

check no_folder_calls_a_later_one failover/top relay/up unknown/folder <<EXAMPLE
cluster start T
cluster claim U
failover/top start U
ownership/claims claim T
ownership/claims malloc U
ownership/right claim U
relay/up claim U
unknown/folder claim U
EXAMPLE

check no_parts_call_each_other_in_a_circle relay/a relay/b <<EXAMPLE
relay/a a T
relay/a b U
relay/b b T
relay/b a U
relay/above a U
EXAMPLE
