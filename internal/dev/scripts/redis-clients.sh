#!/usr/bin/env bash
# Tests unchanged Redis tools and libraries against three real nodes, each of which is then killed and restarted.
#
# The programs in internal/dev/scripts/redis-clients take the addresses of the nodes. They check each library again and again, and print a line each
# time: its name, the milliseconds, and "ok" or the error. A check may fail around a crash, or on a stalled machine. But after each event,
# every library must recover by itself and pass several times in a row. The errors in between are shown.
# A library connects to the first two nodes, unless its name begins with sentinel/. Those find a node by themselves, and must recover while
# it stays down.
#
# Usage: internal/dev/scripts/redis-clients.sh [eventual|strong]
# KVNODE names a binary to test; by default one is built. PYTHON (/usr/bin/python3) needs these Debian packages or their equivalents:
# flake8 python3-django python3-django-redis python3-redis. PHP needs php-cli php-redis php-symfony-cache.
set -euo pipefail
cd "$(dirname "$0")/../../.."
source internal/dev/scripts/lib.sh

readonly CONSISTENCY=${1:-eventual} PYTHON=${PYTHON:-/usr/bin/python3} PROGRAMS=internal/dev/scripts/redis-clients
readonly LIBRARIES=25 SENTINEL_CLIENTS=5 PASSES=3
# The home node of a table follows from the names. The libraries connect to the other two.
readonly HOME_NODE=b FIRST=a SECOND=c
need go node npm php redis-cli redis-benchmark "$PYTHON"
make_work_dir
use_kvnode
export npm_config_audit=false npm_config_fund=false npm_config_update_notifier=false

build() {
	tar -c -C "$PROGRAMS" --exclude node_modules javascript | tar -x -C "$WORK"
	check "JavaScript: install" npm ci --prefix "$WORK/javascript" --prefer-offline --ignore-scripts
	check "JavaScript: lint" npm run --prefix "$WORK/javascript" lint
	check "Python: lint" "$PYTHON" -m flake8 --config clients/.flake8 "$PROGRAMS/python"
	check "Python: the libraries are installed" "$PYTHON" -c 'import django, redis'
	check "PHP: lint" php -l "$PROGRAMS/php/main.php"
	check "Go: build" go build -C "$PROGRAMS/go" -o "$WORK/go-clients"
	check "Go: vet" go vet -C "$PROGRAMS/go"
}

# start NODE [FLAG...]: start a node, with its earlier ports for routes and Redis clients if it had any.
start() {
	unset "HTTP[$1]"
	start_node "$1" --data "$WORK/$1" --resp "${RESP[$1]:-127.0.0.1:0}" "${@:2}"
	await 60 "node $1 starts" has_started "$1"
	await 60 "node $1 is ready" answers PONG "$1" PING
}

# answers OUTPUT NODE ARGUMENT...: whether the output of redis-cli ends as expected.
answers() { [[ $'\n'$(timeout 30 redis-cli -u "redis://${RESP[$2]}" "${@:3}" 2>&1 | tee -a "$WORK/tools.log") == *$'\n'"$1" ]]; }

admin() { kv "$FIRST" "$@" >>"$WORK/tools.log" 2>&1; }

use_cli() {
	printf 'SET greeting hello\r\nHSET user name Ada\r\n' | answers 'errors: 0, replies: 2' "$FIRST" --pipe &&
		answers '{"name":"Ada"}' "$SECOND" -3 --json HGETALL user &&
		answers greeting "$SECOND" --scan --pattern 'gr*'
}

# use_benchmark PIPELINE
use_benchmark() {
	answers OK "$FIRST" SET counter:__rand_int__ 0 &&
		timeout 60 redis-benchmark -u "redis://${RESP[$FIRST]}" -t set,get,incr,hset,sadd,mset -n 320 -c 10 -P "$1" --csv >>"$WORK/tools.log" 2>&1 &&
		answers 320 "$SECOND" GET counter:__rand_int__
}

# run_program COMMAND...
run_program() { "$@" "${RESP[$FIRST]}" "${RESP[$SECOND]}" "${RESP[$HOME_NODE]}" >>"$WORK/checks.log" 2>>"$WORK/programs.log" & }

# all_pass PREFIX NUMBER: whether so many libraries whose names have the prefix have passed their last checks.
all_pass() {
	awk -F '\t' -v prefix="^$1" -v libraries="$2" -v passes="$PASSES" '
		$1 ~ prefix { streak[$1] = $3 == "ok" ? streak[$1] + 1 : 0 }
		END { for (name in streak) libraries -= streak[name] >= passes; exit libraries != 0 }' "$WORK/checks.log"
}

# await_libraries WHEN [PREFIX NUMBER]: forget the earlier checks, wait for new ones, and show what the programs saw meanwhile.
await_libraries() {
	: >"$WORK/checks.log"
	await 90 "all ${2:+$2* }libraries work $1" all_pass "${2:-}" "${3:-$LIBRARIES}"
	awk -F '\t' -v prefix="^${2:-}" '
		$1 !~ prefix { next }
		$2 > longest { longest = $2; slowest = $1 }
		$3 != "ok" && !failures[$1]++ { first[$1] = $3 }
		END {
			for (name in failures) printf "      %s: %d failed, the first with %.160s\n", name, failures[name], first[name]
			printf "      the longest check took %d ms (%s)\n", longest, slowest
		}' "$WORK/checks.log"
}

build
start "$FIRST" --ready-wait 10ms
start "$SECOND" --join "${ROUTE[$FIRST]}"
start "$HOME_NODE" --join "${ROUTE[$FIRST]}"
await 60 "database 0 is $CONSISTENCY" admin table create 0 --type redis --consistency "$CONSISTENCY"
[[ $CONSISTENCY == eventual ]] || await 60 "all nodes are voters" admin cluster voters "${!PIDS[@]}"
await 60 "redis-cli" use_cli
await 60 "redis-benchmark" use_benchmark 1
await 60 "redis-benchmark with pipelines" use_benchmark 16

run_program "$WORK/go-clients"
run_program node "$WORK/javascript/main.js"
run_program "$PYTHON" "$PROGRAMS/python/main.py"
run_program php "$PROGRAMS/php/main.php"
await_libraries "on three nodes"
kill_nodes "$HOME_NODE"
await_libraries "after node $HOME_NODE was killed"
start "$HOME_NODE" --join "${ROUTE[$FIRST]}"
await_libraries "after it has returned"
for name in "$FIRST" "$SECOND"; do
	kill_nodes "$name"
	await_libraries "while node $name is down" sentinel/ "$SENTINEL_CLIENTS"
	start "$name" --join "${ROUTE[$HOME_NODE]}"
	await_libraries "after their own node $name was killed and restarted"
done
