#!/usr/bin/env bash
# A node behind nginx on the loopback interface: with nginx's defaults, and with the recipe of docs/reference/http.md.
#
# Usage: internal/dev/scripts/proxy.sh     FIRST_PORT (27300) and the three ports after it must be free.
# KVNODE names a binary to test; by default one is built.
set -euo pipefail
cd "$(dirname "$0")/../../.."
source internal/dev/scripts/lib.sh

readonly FIRST_PORT=${FIRST_PORT:-27300}
assign_ports "$FIRST_PORT" a
readonly NODE=${HTTP[a]}
readonly DEFAULTS=http://127.0.0.1:$((FIRST_PORT + 2))/kv RECIPE=http://127.0.0.1:$((FIRST_PORT + 3))/kv
PATH=$PATH:/usr/sbin

need nginx curl
make_work_dir
use_kvnode

at() { "$KVNODE" "${@:2}" --addr "$1"; }
answers() { curl --silent --fail --noproxy '*' --output /dev/null "$1/readyz"; }

# refused EXIT_CODE TEXT COMMAND...
refused() {
	local code=0
	"${@:3}" >/dev/null 2>"$WORK/error" || code=$?
	if ((code != $1)) || ! grep -q "$2" "$WORK/error"; then fail "${*:3}: exit code $code, $(cat "$WORK/error")"; fi
}

start() {
	local recipe
	recipe=$(blocks docs/reference/http.md "Behind a proxy" nginx)
	cat >"$WORK/nginx.conf" <<-END
		daemon off; master_process off; pid nginx.pid; error_log stderr crit;
		events {}
		http {
			access_log off;
			client_body_temp_path body; proxy_temp_path proxy; fastcgi_temp_path fastcgi; uwsgi_temp_path uwsgi; scgi_temp_path scgi;
			server {
				listen 127.0.0.1:$((FIRST_PORT + 2));
				location /kv/ { proxy_pass http://$NODE/; }
				location /kv/hasty/ { proxy_pass http://$NODE/; proxy_read_timeout 300ms; }
			}
			server {
				listen 127.0.0.1:$((FIRST_PORT + 3));
				${recipe//127.0.0.1:7070/$NODE}
			}
		}
	END
	nginx -p "$WORK" -c nginx.conf -e stderr &
	start_node a
	await 20 "the node answers through nginx" answers "$RECIPE"
	at "$DEFAULTS" table create eventual >/dev/null 2>&1
	at "$DEFAULTS" table create strong --consistency strong >/dev/null 2>&1
}

# keys PROXY TABLE
keys() {
	local key all=('a/../b' 'a//b' 'a/./b' '/a' 'a/' '..' 'a/b' 'a%2Fb' 'a;b+c d?e#f' $'id\xc3\xff' "$(printf '%%%.0s' {1..1024})")
	for key in "${all[@]}"; do at "$1" put "$2" "$key" "$key" >/dev/null; done
	for key in "${all[@]}"; do
		[[ $(at "$NODE" get "$2" "$key") == "$key" ]] || fail "the key ${key:0:20} was changed on its way"
		at "$1" del "$2" "$key" >/dev/null
	done
	[[ $(at "$1" scan "$2" --count) == 0 ]] || fail "keys are left in $2"
	ok "keys of the $2 table pass unchanged through $1"
}

# watch PROXY TABLE
watch() {
	at "$1" put "$2" watched value >/dev/null
	timeout 10 "$KVNODE" watch "$2" --since start --count 1 --addr "$1" 2>/dev/null | grep 'put watched value' >/dev/null || fail "a watch delivers nothing through $1"
	ok "a watch of the $2 table delivers at once through $1"
}

large_values() {
	head -c $((2 << 20)) /dev/urandom >"$WORK/large"
	refused 2 "proxy's limit" at "$DEFAULTS" put eventual large - <"$WORK/large"
	ok "nginx's 413 names the proxy's limit"
	at "$RECIPE" put eventual large - <"$WORK/large" >/dev/null
	at "$RECIPE" backup "$WORK/backup" eventual >/dev/null 2>&1
	at "$RECIPE" restore "$WORK/backup" --replace >/dev/null 2>&1
	at "$RECIPE" get eventual large | cmp -s - "$WORK/large" || fail "a large value has changed"
	ok "the recipe carries large values, backups and restores"
}

# as_dotted_name CURL_ARGUMENT...: list the tables through the recipe, under a name that only curl resolves.
as_dotted_name() {
	local host=kv.example:$((FIRST_PORT + 3))
	curl --silent --show-error --fail-with-body --noproxy '*' --resolve "$host:127.0.0.1" "$@" "http://$host/kv/v1/tables" >&2
}

names() {
	refused 22 'allow-host kv.example' as_dotted_name --header "Accept: application/json"
	refused 22 'allow-host kv.example' as_dotted_name --user-agent Mozilla/5.0 --header 'Accept-Language: en'
	ok "under a foreign name, curl and a browser are refused"
}

failures() {
	kill -STOP "${PIDS[a]}"
	refused 5 'proxy at .* 504' at "$DEFAULTS/hasty" put eventual k v
	ok "nginx's 504 is reported as the proxy's"
	refused 5 'health check' timeout 15 "$KVNODE" scan eventual --addr "$RECIPE"
	ok "a scan gives up on a frozen node long before the proxy does"
	kill_nodes a
	refused 5 'proxy at .* 502' at "$DEFAULTS" get eventual k
	ok "nginx's 502 is reported as the proxy's"
}

start
keys "$DEFAULTS" eventual
keys "$RECIPE" strong
watch "$DEFAULTS" eventual
watch "$RECIPE" strong
large_values
names
failures
