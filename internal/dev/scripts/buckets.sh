#!/usr/bin/env bash
# Runs a continuous backup against two real S3 services: Garage, which ignores If-None-Match, and MinIO with versioning.
# Everything listens on loopback, and none of your AWS variables or files is used.
#
# Usage: internal/dev/scripts/buckets.sh     after internal/dev/scripts/toolchains.sh garage minio
#
# FIRST_PORT (27700) and the six ports after it must be free. KVNODE names a binary to test; by default one is built.
set -euo pipefail
cd "$(dirname "$0")/../../.."
source internal/dev/scripts/lib.sh

readonly FIRST_PORT=${FIRST_PORT:-27700} TOOLCHAINS=${KVNODE_TOOLCHAINS:-$HOME/.cache/kvnode-toolchains}
readonly GARAGE=${GARAGE:-$TOOLCHAINS/garage-2.2.0/bin/garage} MINIO=${MINIO:-$TOOLCHAINS/minio-server-2025.01.20.14.49.07/bin/minio}
readonly GARAGE_ADDRESS=127.0.0.1:$((FIRST_PORT + 4)) MINIO_ADDRESS=127.0.0.1:$((FIRST_PORT + 6))
readonly KEY_ID=GK0123456789abcdef01234567 SECRET=0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
readonly REGION=here DESTINATION=s3://backups/shop MANUAL=$PWD/docs/operations/continuous-backup.md

need curl jq openssl "$GARAGE" "$MINIO"
make_work_dir
use_kvnode
assign_ports "$FIRST_PORT" a restored
cd "$WORK"
unset "${!AWS_@}" KVNODE_BACKUP_KEY_FILE
export AWS_PROFILE=shop AWS_CONFIG_FILE=$WORK/aws-config AWS_SHARED_CREDENTIALS_FILE=$WORK/aws-credentials
printf '[shop]\naws_access_key_id = %s\naws_secret_access_key = %s\n' "$KEY_ID" "$SECRET" >aws-credentials

# use_service ADDRESS: only the profile names the service.
use_service() {
	ENDPOINT=http://$1
	printf '[profile shop]\nregion = %s\nendpoint_url = %s\n' "$REGION" "$ENDPOINT" >aws-config
}

# s3 METHOD PATH [FILE]: send a request for the bucket.
s3() {
	local body=${3:-/dev/null} upload=()
	[[ $1 != PUT ]] || upload=(--data-binary "@$body" --header 'Content-Type: application/octet-stream'
		--header "Content-MD5: $(openssl md5 -binary "$body" | base64)")
	curl --silent --show-error --fail-with-body --noproxy '*' --request "$1" --aws-sigv4 "aws:amz:$REGION:s3" --user "$KEY_ID:$SECRET" \
		--header "X-Amz-Content-Sha256: $(sha256sum <"$body" | cut -d' ' -f1)" "${upload[@]}" "$ENDPOINT/backups$2"
}

# files FOLDER: the first 1,000 names.
files() { s3 GET "?list-type=2&prefix=shop%2F$1" | grep -oP '(?<=<Key>)[^<]+'; }

num_hidden_versions() { s3 GET '?prefix=shop%2Flog&versions=' | grep -o '<IsLatest>false' | wc -l; }

garage() { "$GARAGE" --config garage.toml "$@" 2>>garage-commands.log; }

start_garage() {
	cat >garage.toml <<-END
		metadata_dir = "$WORK/garage/meta"
		data_dir = "$WORK/garage/data"
		replication_factor = 1
		rpc_bind_addr = "127.0.0.1:$((FIRST_PORT + 5))"
		rpc_public_addr = "127.0.0.1:$((FIRST_PORT + 5))"
		rpc_secret = "$SECRET"
		[s3_api]
		s3_region = "$REGION"
		api_bind_addr = "$GARAGE_ADDRESS"
	END
	RUST_LOG=warn "$GARAGE" --config garage.toml server >garage.log 2>&1 &
	await 60 "Garage has started" quietly garage status
	{
		garage layout assign --zone here --capacity 1G "$(garage node id --quiet | cut -c-16)"
		garage layout apply --version 1
		garage key import --yes "$KEY_ID" "$SECRET"
		garage bucket create backups
		garage bucket allow --read --write backups --key "$KEY_ID"
	} >/dev/null
	use_service "$GARAGE_ADDRESS"
}

start_minio() {
	MINIO_ROOT_USER=$KEY_ID MINIO_ROOT_PASSWORD=$SECRET MINIO_SITE_REGION=$REGION MINIO_UPDATE=off MINIO_BROWSER=off \
		"$MINIO" server --quiet --address "$MINIO_ADDRESS" --certs-dir minio-certs minio >minio.log 2>&1 &
	use_service "$MINIO_ADDRESS"
	await 60 "MinIO has started" quietly s3 PUT ""
	echo '<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>' >versioning.xml
	s3 PUT '?versioning=' versioning.xml
}

start_empty() {
	[[ -z ${PIDS[$1]:-} ]] || kill_nodes "$1"
	rm -rf "$1"
	start_node "$1" --data "$1" --cluster "$1" --bootstrap-expect 1
	await 60 "node $1 is ready" quietly kv "$1" table ls
}

# follow NAME FLAG...
follow() {
	"$KVNODE" backup --follow "$DESTINATION" --addr "${HTTP[a]}" --interval 50ms "${@:2}" 2>>"$1.log" &
	PIDS[$1]=$!
}

# stop NAME: a follower saves the last changes when it is stopped.
stop() {
	kill -INT "${PIDS[$1]}"
	wait "${PIDS[$1]}"
	unset "PIDS[$1]"
}

# put_keys NAME COUNT
put_keys() {
	local i
	for ((i = 0; i < $2; i++)); do
		curl --silent --fail --noproxy '*' --output /dev/null --request PUT --data "$i" "http://${HTTP[a]}/v1/tables/notes/keys/$1$i"
		sleep 0.02
	done
}

is_intact() { { kv a backup verify "$DESTINATION" --output json 2>/dev/null || true; } | jq --exit-status .is_latest_intact >/dev/null; }
health_says() { grep -q "$1" <<<"$(kv a cluster health 2>&1)"; }
health_is_silent() { ! health_says 'continuous backup'; }
has_hidden_versions() { (($(num_hidden_versions) > 0)); }

# save_contents NODE: write its keys and values into NODE.contents.
save_contents() {
	kv "$1" scan notes --output json | jq --compact-output '[.key, .value]' >"$1.contents"
	kv "$1" get photos lamp | sha256sum >>"$1.contents"
	(($(wc -l <"$1.contents") > 360)) || fail "$1 lacks keys"
}

restores_everything() {
	start_empty restored >/dev/null
	check "$1" "$KVNODE" restore "$DESTINATION" --addr "${HTTP[restored]}"
	save_contents a
	save_contents restored
	diff a.contents restored.contents || fail "$1: the restored tables differ"
}

# fails_with TEXT COMMAND...
fails_with() {
	! "${@:2}" >output 2>&1 || fail "${*:2} has succeeded"
	grep -q "$1" output || fail "${*:2}: $(cat output)"
}

create_tables() {
	start_empty a
	quietly kv a table create notes
	quietly kv a table create photos --copies 1
	head -c 1500000 /dev/urandom | quietly kv a put photos lamp -
}

# Followers are replaced as in a rolling update, but two start at the same time, and the old ones are killed.
overlap_followers() {
	local round writer
	for round in {1..12}; do
		put_keys "round$round-" 30 &
		writer=$!
		follow first
		follow second
		wait "$writer"
		kill_nodes first second
	done
	follow first
	await 60 "the last follower has caught up" has_all_keys
	stop first
	check "no file is bad after 24 followers" "$KVNODE" backup verify "$DESTINATION"
	echo "      entries with a sibling: $(files log | cut -d- -f1 | uniq --repeated | wc -l)"
	restores_everything "a restore has every key"
}

# has_all_keys: whether the latest state is newer than a write that the first call makes.
has_all_keys() {
	[[ -n ${WRITTEN_AT:-} ]] || { WRITTEN_AT=$(date -u +%FT%T.%3NZ) && put_keys last 1; }
	[[ $(kv a backup ls "$DESTINATION" 2>/dev/null | awk 'END {print $2}') > $WRITTEN_AT ]] && WRITTEN_AT=
}

damage_files() {
	local entry chunk
	entry=$(files log | tail -n 1)
	s3 DELETE "/$entry"
	fails_with "missing  *${entry#shop/}" kv a backup verify "$DESTINATION"
	start_empty restored >/dev/null
	fails_with 'with --skip-damaged' kv restored restore "$DESTINATION"
	kv restored restore "$DESTINATION" --skip-damaged >output 2>&1
	grep -q 'may lack the changes after' output || fail "--skip-damaged does not say what it lacks: $(cat output)"
	(($(kv restored scan notes --count) >= $(kv a scan notes --count) - 30)) || fail "--skip-damaged has lost more than one increment"
	ok "verify and restore notice that the newest entry is missing"

	follow first
	await 60 "the follower has replaced it" is_intact
	put_keys damaged 30
	entry=$(files log | tail -n 3 | sed -n 1p) chunk=$(files chunks | sed -n 1p)
	s3 GET "/$entry" >whole && head -c 100 whole >truncated
	s3 GET "/$chunk" | tr '\0' '\1' >changed
	s3 PUT "/$entry" truncated
	s3 PUT "/$chunk" changed
	await 60 "the follower has repaired a truncated increment and a changed chunk" is_intact
	await 60 "health has nothing to say about it" health_has_no_damage
	stop first
	restores_everything "a restore has every key again"
}

health_has_no_damage() { ! health_says 'cannot be restored'; }

play() {
	create_tables
	overlap_followers
	damage_files
}

start_garage
play
await 10 "Garage has no versions to report" health_is_silent
AWS_REGION=elsewhere fails_with AWS_REGION kv a backup ls "$DESTINATION"
ok "a wrong region is named"

start_minio
play
follow first --full-every 1s --keep 1s
put_keys pruned 100
await 120 "MinIO keeps the files that the follower removes" has_hidden_versions
await 60 "health counts them" health_says 'keeps the versions of removed files (so far at least'
curl --silent --fail --noproxy '*' --output /dev/null "http://${HTTP[a]}/statusz" || fail "/statusz fails because of versions"
blocks "$MANUAL" "Choose a bucket" xml >lifecycle.xml
s3 PUT '?lifecycle=' lifecycle.xml
await 60 "the lifecycle rule of the manual ends the warning" health_is_silent
has_hidden_versions || fail "the follower has deleted versions"
stop first
restores_everything "a restore has every key after old backups were removed"
