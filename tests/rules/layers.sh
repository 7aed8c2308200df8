#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# layers.sh - checks rules for the source code: which headers a file may include, where threads may
# be used, how long functions and files may be.
#
# Each rule is a function. It looks at the files below the current folder, and prints a line for each
# violation. It is also run on a few files that violate it, so that a rule which finds nothing any
# more fails.
set -u

dir=$(mktemp -d) || exit 1
trap 'rm -rf "$dir"' EXIT
n=0

# ---- helpers ----

# sources FOLDER…: the C files below these folders, of which some may be missing.
sources()
{
	for folder in "$@"; do
		[ ! -d "$folder" ] || find "$folder" -name '*.[ch]'
	done | sort
}

# search_code PATTERN: reads names of files, and prints each line that matches, with its place. Comments
# and strings are ignored.
search_code()
{
	xargs -r awk -v pattern="$1" '
	FNR == 1 { inside = 0 }
	{
		code = $0
		while (1) {
			if (inside) {
				if (!(at = index(code, "*/"))) { code = ""; break }
				code = substr(code, at + 2)
				inside = 0
			}
			if (!(at = index(code, "/*"))) break
			rest = substr(code, at + 2)
			if ((end = index(rest, "*/"))) {
				code = substr(code, 1, at - 1) substr(rest, end + 2)
				continue
			}
			code = substr(code, 1, at - 1)
			inside = 1
			break
		}
		gsub(/"([^"\\]|\\.)*"/, "\"\"", code)
		if (code ~ pattern) print FILENAME ":" FNR ": " $0
	}'
}

# includes FOLDER…: prints "FILE KIND HEADER" for each #include, where KIND is " or <.
includes()
{
	sources "$@" | xargs -r grep -HE '^[[:blank:]]*#[[:blank:]]*include[[:blank:]]*["<]' |
		sed 's/:[^"<]*\(["<]\)\([^">]*\).*/ \1 \2/'
}

# ---- layers ----

# Each of them uses only those before it. calls.sh reads this line, too.
cluster_folders='gossip link store relay ownership migration replication agent segments failover'

# cluster_folders_up_to FILE: its own folder in plugins/cluster, and those before it.
cluster_folders_up_to()
{
	own=${1#plugins/cluster/}
	own=${own%%/*}
	echo " $cluster_folders " | sed -n "s/ $own .*/ $own/p"
}

# subfolders FOLDER: each of them includes only those before it, and no file that is directly in FOLDER.
subfolders()
{
	case $1 in
	plugins/auth) echo common rights password token service postgresql ;;
	plugins/bridge) echo common forward setup retained ;;
	plugins/export) echo common drivers rules ;;
	plugins/cluster/relay) echo common interest links outgoing retained groups incoming ;;
	src/core) echo common memory message watch flow storage plugins ;;
	src/net) echo transport tls stream listener ;;
	src/control) echo common queues health messages clients ;;
	esac
}

# allowed_folders FILE: the folders whose headers it may include in quotes; "." is its own folder.
allowed_folders()
{
	case $1 in
	src/base/*) echo base ;;
	src/conf/*) echo conf base ;;
	src/mqtt/*) echo mqtt base ;;
	src/run/*) echo run base ;;
	src/route/*) echo route mqtt run base ;;
	src/journal/*) echo journal mqtt run base ;;
	src/segment/*) echo segment journal mqtt run base ;;
	src/core/*) echo core segment journal route mqtt run base ;;
	src/queue/*) echo queue core segment journal route mqtt run base ;;
	src/group/*) echo group queue core segment journal route mqtt run base ;;
	src/session/*) echo session group queue core segment journal route mqtt run base ;;
	src/net/*) echo net session group queue core segment journal route mqtt run base ;;
	src/control/*) echo control net session group queue core segment journal route mqtt run base ;;
	src/tools/ctl/*) echo tools/ctl tools/passwd journal common password ;; # the last two of plugins/auth, for imported users
	src/tools/passwd/*) echo tools/passwd common password ;; # the last two of plugins/auth, for the hash functions
	src/tools/bench/*) echo tools/bench mqtt base ;;
	src/tools/offline/*) echo tools/offline segment journal mqtt base . ;; # "." is plugins/persist, which has the log
	src/plugin/*) echo plugin control net session group queue core segment journal route mqtt run conf base ;;
	src/daemon/*) echo daemon plugin control net session group queue core segment journal route mqtt run conf base ;;
	src/*) ;;
	include/*) ;;
	plugins/auth/*) echo . "$(subfolders plugins/auth)" ;;
	plugins/bridge/*) echo mqtt base . "$(subfolders plugins/bridge)" ;; # it has the codec and plugins/inside
	plugins/export/*) echo mqtt base . "$(subfolders plugins/export)" ;; # likewise
	plugins/cluster/*/*) cluster_folders_up_to "$1" ;;
	plugins/cluster/*) echo . "$cluster_folders" ;;
	plugins/* | contrib/*) echo . ;;
	esac
}

no_file_includes_a_higher_layer()
{
	includes include src plugins contrib | grep ' " ' | while read -r file _ header; do
		[ "${file%/*}" = "${within:-}" ] || allowed=$(allowed_folders "$file")
		within=${file%/*}
		case $header in
		*..*) folder=elsewhere ;;
		tools/*/*) folder=${header%/*} ;;
		*/*) folder=${header%%/*} ;;
		*) folder=. ;;
		esac
		case $folder:$file in
		base:plugins/*) [ "$header" != base/json.h ] || continue ;; # they link a copy
		.:plugins/cluster/*/*) [ ! -f "$within/$header" ] || continue ;;
		esac
		case " $allowed " in
		*" $folder "*) ;;
		*) echo "$file: may not include \"$header\"" ;;
		esac
	done
}

no_subfolder_includes_a_later_one_or_its_parent()
{
	for parent in plugins/auth plugins/bridge plugins/export plugins/cluster/relay src/core src/net src/control; do
		order=" $(subfolders $parent) "
		includes $parent/*/ | grep ' " ' | while read -r file _ header; do
			own=${file#"$parent"/} header=${header#"${parent##*/}"/}
			own=${own%%/*}
			if [ "$order" = "${order#* "$own" }" ]; then
				echo "$file: its folder has no place in subfolders() of layers.sh"
			elif [ ! -f "${file%/*}/$header" ] && [ -f "$parent/$header" ]; then
				case "${order%% "$own" *} $own " in
				*" ${header%%/*} "*) ;;
				*) echo "$file: may not include $parent/$header" ;;
				esac
			fi
		done
	done
}

# A source and its headers, NAME.c, NAME.h and NAME_priv.h, count as one.
no_files_include_each_other_in_a_circle()
{
	includes src plugins | grep ' " .*[.]h$' | while read -r file _ header; do
		name=${file%.*} folder=${file%/*} header=${header%.h}
		[ -f "src/$header.h" ] && folder=src
		plugin=${file#plugins/}
		case $file in plugins/*) [ -f "$folder/$header.h" ] || folder=plugins/${plugin%%/*} ;; esac
		echo "${name%_priv} $folder/${header%_priv}"
	done | awk '$1 != $2' | tsort 2>&1 >"$dir/sorted" |
		sed -n 's/^tsort: \([^ :]*\)$/\1: is in a circle of files that include each other/p'
}

# Plugins include only headers of include/. Those in include/internal are not installed.
angle_brackets_are_for_public_and_system_headers()
{
	includes include src plugins contrib | grep ' < ' | while read -r file _ header; do
		case $header:$file in
		internal/*:include/vibemq/* | internal/*:contrib/*) echo "$file: <$header> is not installed" ;;
		vibemq/* | internal/*) [ -f "include/$header" ] || echo "$file: there is no <$header>" ;;
		*) ! [ -f "src/$header" ] || echo "$file: <$header> belongs in quotes" ;;
		esac
	done
}

# Without these headers, no file can name the inside of a queue.
only_src_queue_sees_the_state_of_a_queue()
{
	sources src plugins | grep -v '^src/queue/' | xargs grep -HnE '"queue/(state|resident|sealed|sealing|unsealing)[.]h"'
}

only_src_group_sees_the_parts_of_a_scheduler()
{
	sources src plugins | grep -v '^src/group/' | xargs grep -HnE '"group/(selection|key_index|retry)[.]h"'
	grep -HnE '"group/' src/group/scheduler.h src/group/former_members.h 2>/dev/null
}

the_codec_does_no_input_or_output_and_reads_no_clock()
{
	sources src/mqtt |
		search_code '#[ \t]*include[ \t]*<(sys/|netinet/|arpa/|time[.]h|unistd[.]h|fcntl[.]h|gio/)'
	sources src/mqtt |
		search_code 'g_get_(monotonic|real)_time|clock_gettime|_Thread_local'
}

# These macros evaluate their arguments several times, so a clock that ticks in between escapes their bounds.
no_macro_reads_the_monotonic_clock_twice()
{
	sources src plugins | xargs grep -HnE '(MIN|MAX|CLAMP)[(][^;]*(clock_monotonic_.s|g_get_monotonic_time)[(]'
}

# These parsers call themselves for each level of a text. src/conf/yaml.c and src/base/json_tree.c count the levels.
no_parser_is_called_without_a_limit_of_depth()
{
	sources include src plugins contrib |
		search_code 'json_parser_load_|json_from_string|json_[a-z_]*(from|deserialize)_data|yaml_parser_load|g_variant_parse'
}

# src/tools/bench is a program of its own.
# Plugins cannot use the locks of src/run, and the threads of exports share three things.
threads_and_locks_are_only_in_src_run()
{
	sources include src plugins contrib | grep -v '^src/run/\|^src/tools/bench/' |
		grep -v '^plugins/export/\(evidence\|drivers/pq\|rules/query\)[.]c$' |
		search_code 'pthread|<threads[.]h>|<semaphore[.]h>|(thrd|mtx|cnd|sem)_[a-z]+ *[(]|G(Rec|Static)?Mutex|GRWLock|GCond|GThread|GAsyncQueue|g_(rec_)?mutex_|g_rw_lock_|g_cond_|g_thread_|g_once|g_bit_lock|g_async_queue_'
}

# ---- every file ----

every_file_begins_with_its_licence()
{
	{
		sources include src plugins contrib tests
		[ ! -d tests ] || find tests \( -name '*.py' -o -name '*.sh' \) -print
	} | while read -r file; do
		{ IFS= read -r first; IFS= read -r second; } <"$file"
		case "$first|$second" in
		'/* SPDX-License-Identifier: Apache-2.0 */'* | '# SPDX-License-Identifier: Apache-2.0'*) ;;
		'#!'*'|# SPDX-License-Identifier: Apache-2.0') ;;
		*) echo "$file: does not begin with its SPDX line" ;;
		esac
	done
}

every_header_has_pragma_once()
{
	sources include src plugins contrib | grep '[.]h$' | xargs -r grep -L '^#pragma once$' |
		sed 's/$/: has no #pragma once/'
}

# Comments and blank lines do not count, so a full file can still be explained.
no_file_of_the_product_has_more_than_750_lines_of_code()
{
	sources include src plugins contrib | search_code '[^ \t]' |
		awk -F: '++lines[$1] == 751 { print $1 ": more than 750 lines of code" }'
}

no_test_is_longer_than_800_lines()
{
	{
		sources tests
		[ ! -d tests ] || find tests -name '*.py'
	} | xargs -r awk 'FNR == 801 { print FILENAME ": more than 800 lines" }'
}

no_function_is_longer_than_70_lines()
{
	sources src plugins contrib tests | grep '[.]c$' | xargs -r \
		awk '/^[{]/ { first = FNR }
			/^[}]/ && first && FNR - first - 1 > 70 { print FILENAME ":" first ": " FNR - first - 1 " lines" }
			/^[}]/ { first = 0 }'
}

forbidden_words_are_not_used()
{
	sources include src plugins contrib |
		search_code '(^|[^A-Za-z0-9_])(goto|alloca|g_alloca|g_newa|strcpy|sprintf|strtok|gets|sleep|usleep|nanosleep|g_usleep)([ \t]*[(]|[ \t]+[a-z_]+;)'
	sources include src plugins contrib | search_code '#[ \t]*if[ \t]+0'
	sources include src plugins contrib | search_code '(^|[ \t;])//'
	sources include src plugins contrib |
		xargs -r grep -HnE '(^|[^A-Za-z])(TODO|FIXME|XXX)([^A-Za-z]|$)'
}

# ---- the tests, each with examples ----

# example FILE: creates an example from the standard input.
example()
{
	mkdir -p "$dir/examples/$(dirname "$1")"
	cat >"$dir/examples/$1"
}

# check RULE FILE…: the source code has no violation, and of the examples these files have one.
check()
{
	rule=$1
	shift
	n=$((n + 1))
	(cd "$VMQ_TOP_SRCDIR" && $rule) >"$dir/errors"
	(cd "$dir/examples" && $rule) >"$dir/found"
	for file in "$@"; do
		grep -q "^$file:" "$dir/found" || echo "the rule does not find the example $file" >>"$dir/errors"
		grep -v "^$file:" "$dir/found" >"$dir/rest"
		mv "$dir/rest" "$dir/found"
	done
	sed 's/^/the rule should allow the example /' "$dir/found" >>"$dir/errors"
	rm -r "$dir/examples"
	[ -s "$dir/errors" ] && result='not ok' || result=ok
	echo "$result $n - $(echo "$rule" | tr _ ' ')"
	sed 's/^/# /' "$dir/errors"
}

spdx='/* SPDX-License-Identifier: Apache-2.0 */'

echo 1..16

echo '#include "core/session.h"' | example src/run/up.c
echo '#include "run/worker.h"' | example src/mqtt/sideways.c
echo ' #  include "plugin.h"' | example src/net/main.c
echo '#include "conf/conf.h"' | example src/core/conf.c
echo '#include "session/session.h"' | example src/group/up.c
echo '#include "base/log.h"' | example include/vibemq/quoted.h
echo '#include "core/router.h"' | example plugins/x/ours.c
echo '#include "../y/y.h"' | example plugins/x/neighbour.c
printf '#include "x.h"\n#include <vibemq/plugin.h>\n' | example plugins/x/right.c
printf '#include "base/buf.h"\n#include "mqtt/decode.h"\n#include "run/worker.h"\n' | example src/core/right.c
echo '#include "ownership/claims.h"' | example plugins/cluster/relay/up.c
echo '#include "options.h"' | example plugins/cluster/failover/top.c
echo '#include "gossip/state.h"' | example plugins/cluster/unknown/folder.c
printf '#include "gossip/state.h"\n#include "relay/peer.h"\n' | example plugins/cluster/relay/right.c
printf '#include "options.h"\n#include "failover/program.h"\n' | example plugins/cluster/right.c
check no_file_includes_a_higher_layer src/run/up.c src/mqtt/sideways.c src/net/main.c src/core/conf.c \
	src/group/up.c include/vibemq/quoted.h plugins/x/ours.c plugins/x/neighbour.c plugins/cluster/relay/up.c \
	plugins/cluster/failover/top.c plugins/cluster/unknown/folder.c

for header in plugins/auth/settings plugins/auth/common/json plugins/auth/token/jwt plugins/export/rules/rule \
	src/net/conn src/net/tls/tls src/net/stream/stream src/control/health/health src/session/rights/rights; do
	echo '#pragma once' | example $header.h
done
echo '#include "token/jwt.h"' | example plugins/auth/password/later.c
echo '#include "settings.h"' | example plugins/auth/token/parent.c
echo '#include "common/json.h"' | example plugins/auth/unknown/folder.c
printf '#include "common/json.h"\n#include "token/jwt.h"\n' | example plugins/auth/token/right.c
printf '#include "settings.h"\n#include "token/jwt.h"\n' | example plugins/auth/right.c
echo '#include "rules/rule.h"' | example plugins/export/drivers/later.c
echo '#include "net/stream/stream.h"' | example src/net/tls/later.c
echo '#include "net/conn.h"' | example src/net/listener/parent.c
printf '#include "net/tls/tls.h"\n#include "session/rights/rights.h"\n' | example src/net/stream/right.c
echo '#include "control/health/health.h"' | example src/control/common/later.c
echo '#include "session/rights/rights.h"' | example src/session/burst/right.c
check no_subfolder_includes_a_later_one_or_its_parent plugins/auth/password/later.c plugins/auth/token/parent.c \
	plugins/auth/unknown/folder.c plugins/export/drivers/later.c src/net/tls/later.c src/net/listener/parent.c \
	src/control/common/later.c

echo '#include "net/b.h"' | example src/net/a.c
echo '#include "net/c.h"' | example src/net/b.c
echo '#include "net/a.h"' | example src/net/c_priv.h
echo '#include "net/a.h"' | example src/net/above.c
echo '#pragma once' | example src/net/a.h
echo '#pragma once' | example src/net/b.h
echo '#pragma once' | example src/net/c.h
echo '#include "relay/e.h"' | example plugins/cluster/relay/d.c
echo '#include "relay/d.h"' | example plugins/cluster/relay/e.c
echo '#include "token/g.h"' | example plugins/auth/token/f.c
echo '#include "token/f.h"' | example plugins/auth/token/g.c
check no_files_include_each_other_in_a_circle src/net/a src/net/b src/net/c plugins/cluster/relay/d \
	plugins/cluster/relay/e plugins/auth/token/f plugins/auth/token/g

echo '#pragma once' | example include/vibemq/there.h
echo '#pragma once' | example src/core/router.h
echo '#include <vibemq/there.h>' | example plugins/x/right.c
echo '#include <core/router.h>' | example plugins/x/ours.c
echo '#include <vibemq/private.h>' | example plugins/x/none.c
echo '#pragma once' | example include/internal/own.h
echo '#include <internal/own.h>' | example plugins/x/own.c
echo '#include <internal/own.h>' | example include/vibemq/leak.h
check angle_brackets_are_for_public_and_system_headers plugins/x/ours.c plugins/x/none.c include/vibemq/leak.h

echo '#include "queue/resident.h"' | example src/session/inside.c
echo '#include "queue/queue.h"' | example src/session/right.c
echo '#include "queue/state.h"' | example src/queue/right.c
check only_src_queue_sees_the_state_of_a_queue src/session/inside.c

echo '#include "group/selection.h"' | example src/session/inside.c
echo '#include "group/scheduler.h"' | example src/session/right.c
echo '#include "group/retry.h"' | example src/group/right.c
echo '#include "group/retry.h"' | example src/group/scheduler.h
check only_src_group_sees_the_parts_of_a_scheduler src/session/inside.c src/group/scheduler.h

echo '#include <sys/socket.h>' | example src/mqtt/socket.c
echo 'int64_t now = g_get_monotonic_time();' | example src/mqtt/clock.c
echo '#include <sys/socket.h>' | example src/net/socket.c
check the_codec_does_no_input_or_output_and_reads_no_clock src/mqtt/socket.c src/mqtt/clock.c

echo 'left = MAX(end - clock_monotonic_ms(), 0);' | example src/run/twice.c
echo 'then = clock_monotonic_ms() - MAX(age, 0);' | example src/run/once.c
check no_macro_reads_the_monotonic_clock_twice src/run/twice.c

echo 'node = json_from_string(text, NULL);' | example plugins/x/bare.c
echo 'json_parser_load_from_data(parser, text, -1, NULL);' | example src/control/bare.c
echo 'node = json_tree_read(text, NULL);' | example src/control/right.c
check no_parser_is_called_without_a_limit_of_depth plugins/x/bare.c src/control/bare.c

echo '#include <pthread.h>' | example src/net/thread.c
echo 'static GMutex lock;' | example plugins/x/lock.c
echo 'if (g_once_init_enter(&made))' | example src/core/once.c
printf '/* a mutex of\n * pthread_mutex_t */\nsay("GMutex");\n' | example src/core/words.c
echo '#include <pthread.h>' | example src/run/worker.c
check threads_and_locks_are_only_in_src_run src/net/thread.c plugins/x/lock.c src/core/once.c

echo 'int x;' | example src/none.c
printf '#!/bin/sh\n# none\n' | example tests/none.sh
printf '\n%s\n' "$spdx" | example src/late.c
echo "$spdx" | example src/right.c
printf '#!/bin/sh\n# SPDX-License-Identifier: Apache-2.0\n' | example tests/right.sh
check every_file_begins_with_its_licence src/none.c tests/none.sh src/late.c

echo 'int x;' | example src/base/bare.h
echo '#pragma once' | example src/base/right.h
check every_header_has_pragma_once src/base/bare.h

yes 'int x; /* why */' | head -n 751 | example src/long.c
yes "$(printf '\n/*\n * why\n */\n\t/* how */\nint x;')" | head -n $((6 * 750)) | example src/right.c
check no_file_of_the_product_has_more_than_750_lines_of_code src/long.c

yes 'int x;' | head -n 801 | example tests/long.c
yes 'int x;' | head -n 800 | example tests/right.c
check no_test_is_longer_than_800_lines tests/long.c

{ printf 'void\nf(void)\n{\n' && yes '	x++;' | head -n 71 && echo '}'; } | example src/long.c
{ printf 'void\nf(void)\n{\n' && yes '	x++;' | head -n 70 && echo '}'; } | example src/right.c
check no_function_is_longer_than_70_lines src/long.c

echo '	goto out;' | example src/goto.c
echo '	strcpy(to, from);' | example src/strcpy.c
echo '#if 0' | example src/dead.c
echo 'int x; // why' | example src/comment.c
echo '/* TODO: all of it */' | example src/todo.c
echo '	usleep(1000);' | example plugins/x/sleep.c
printf '/* goto out; */\nsay("https://x // goto out;");\nmy_sleep(1);\n' | example src/right.c
check forbidden_words_are_not_used src/goto.c src/strcpy.c src/dead.c src/comment.c src/todo.c \
	plugins/x/sleep.c
