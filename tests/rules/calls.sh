#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# calls.sh - checks who calls whom in plugins and src, by the symbols of their object files.
#
# layers.sh checks the includes, but a header may declare what a file of another folder defines. Each
# rule reads the uses, and prints a line for each violation. It is also run on uses that violate it.
set -u

dir=$(mktemp -d) || exit 1
trap 'rm -rf "$dir"' EXIT
n=0
folders=$(sed -n "s/^cluster_folders='\(.*\)'$/\1/p" "$VMQ_TOP_SRCDIR/tests/rules/layers.sh")

# object SOURCE: its object file in a library or a program. Those that only a test links may be outdated.
object()
{
	at=$VMQ_TOP_BUILDDIR/${1%/*} name=${1##*/}
	name=${name%.c}
	for file in "$at/.libs/"*"_la-$name.o" "$at/.libs/$name.o" "$at/vibemq"*"-$name.o" "$at/$name.o"; do
		case ${file##*/} in tests_*) continue ;; esac
		[ ! -f "$file" ] || { echo "$file" && return 0; }
	done
	return 1
}

# is_left_out SOURCE: whether it is only built with a library that configure has not found.
is_left_out()
{
	case $1 in
	plugins/export/drivers/postgresql.c | plugins/export/drivers/pq.c | plugins/export/drivers/lookup.c) library=PQ ;;
	plugins/export/drivers/kafka.c) library=KAFKA ;;
	*) return 1 ;;
	esac
	grep -qxF "S[\"HAVE_${library}_TRUE\"]=\"#\"" "$VMQ_TOP_BUILDDIR/config.status"
}

# symbols FOLDER: prints "FILE SYMBOL TYPE", as nm has them. FILE is the path in FOLDER, without ".c".
# Each folder of src/tools is a program of its own, and so is each plugin.
symbols()
{
	(cd "$VMQ_TOP_SRCDIR/$1" && find . -name '*.c') | cut -c 3- | sort | while read -r source; do
		case $1/$source in
		src/tools/*) program=${source%/*}: ;;
		plugins/*) program=${source%%/*}: ;;
		*) program= ;;
		esac
		is_left_out "$1/$source" ||
			echo "$(object "$1/$source" || echo "$source")	${source%.c} $program"
	done >"$dir/objects"
	# nm takes much longer to start than to read a file.
	cut -f 1 "$dir/objects" | xargs -d '\n' nm -AgP 2>>"$dir/missing" | awk -F '\t|: ' -v missing="$dir/missing" '
	NR == FNR { owner[$1] = $2; next }
	{ seen[$1]; print owner[$1] $2 }
	END {
		for (file in owner)
			if (!(file in seen))
				print file ": has no object file with symbols; build it first" >>missing
	}' "$dir/objects" -
}

# Of these symbols, those of the cluster by their part. That is a file, but the files of a few engines share a
# NAME_priv.h, and are one part.
cluster_parts()
{
	sed -En 's,^cluster/,,p' |
		sed -E 's,^(gossip/gossip|ownership/claims|migration/moves?|replication/keeper|agent/agent)_[^ ]*,\1,'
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

# Prints "PART FIRST" for each part in a circle, where FIRST is the first part of that circle in the alphabet.
circles()
{
	LC_ALL=C awk '!(($1, $2) in edge) { edge[$1, $2]; calls[$1] = calls[$1] " " $2 }
	END {
		for (from in calls) {
			stack[n = 1] = from
			while (n > 0) {
				at = stack[n--]
				for (i = at in calls ? split(calls[at], called, " ") : 0; i > 0; i--)
					if (!((from, called[i]) in reaches)) {
						reaches[from, called[i]]
						stack[++n] = called[i]
					}
			}
		}
		for (one in calls) {
			first = one
			for (other in calls)
				if ((one, other) in reaches && (other, one) in reaches && other < first)
					first = other
			if ((one, one) in reaches)
				print one, first
		}
	}'
}

# Each line of circles.txt is a circle.
listed_circles()
{
	grep -v '^#' "$VMQ_TOP_SRCDIR/tests/rules/circles.txt"
}

the_circles_of_files_are_those_of_the_list()
{
	circles | sort >"$dir/circles"
	listed_circles | awk '{ for (i = 1; i <= NF; i++) print $i, $1 }' | sort >"$dir/listed"
	comm -23 "$dir/circles" "$dir/listed" | sed 's/ /: is in a new circle of calls, with /'
	comm -13 "$dir/circles" "$dir/listed" | sed 's/ .*/: has left its circle; remove it from circles.txt/'
}

# check RULE PART…: the code has no violation, and of the example on the standard input these parts have one.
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

echo 1..3
: >"$dir/missing"
symbols plugins >"$dir/plugins"
cluster_parts <"$dir/plugins" | uses >"$dir/uses"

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

{ symbols src && sed 's,^,plugins/,' "$dir/plugins"; } | uses >"$dir/uses"

check the_circles_of_files_are_those_of_the_list queue/a queue/b <<EXAMPLE
$(listed_circles | awk '{ for (i = 1; i <= NF; i++) print $i, $i, "T\n" $i, $(i % NF + 1), "U" }')
queue/a a T
queue/a b U
queue/b b T
queue/b a U
queue/above a U
EXAMPLE
