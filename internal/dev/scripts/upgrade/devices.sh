# The steps of internal/dev/scripts/upgrade.sh for devices. Each adds to the number n of the key tea, which the table merges as a sum.
#
# till runs the release throughout. It follows the node that is upgraded next, so it is cut off three times, and delivers its pending
# writes to that node afterwards. van is killed with pending writes, and then started with today's program.
# shellcheck shell=bash

# STOCK is the sum of all edits that have been made, delivered or not.
STOCK=0

prepare_devices() {
	kv released a table create stock --handler json-merge --handler-config '{"/n":"sum"}' --storage disk --ack quorum
	kv released a put stock tea '{"n":0}'
	kv released a put stock coffee '{"n":1}'
}

# start_device NAME PROGRAM: each device has a relay of its own name.
start_device() {
	start_follower "$1" "$2" --data "$WORK/device-$1" --tables stock --follow "${RELAYS[$1]}"
	await 30 "the device $1 is ready" replica_started "$1"
}

# add NODE_OR_DEVICE AMOUNT
add() {
	kv released "$1" edit stock tea -- jq -c ".n += $2" >/dev/null
	STOCK=$((STOCK + $2))
}

# pending PROGRAM DEVICE
pending() { kv "$1" "$2" pending ls --output json | jq -c '[.writes[] | [.table, .key, .value]]'; }

# deliver DEVICE NODE: connect them, and wait until the device has no pending writes.
deliver() {
	point_relay "$1" "$2"
	kv released "$1" pending wait --timeout 1m >"$WORK/delivery.log" 2>&1 || fail "$1 does not deliver its writes to $2"
}

device_has_stock() { [[ $(kv released "$1" get stock tea 2>/dev/null | jq .n) == "$STOCK" ]]; }

start_devices() {
	local device
	for device in till van; do
		start_relay "$device"
		point_relay "$device" a
		start_device "$device" released
		add "$device" 1
		deliver "$device" a
	done
	await 30 "two devices of the release deliver their writes" has_sum stock tea "$STOCK"
}

# follow_with_till NODE: a connection through the relay lasts until its node stops, so the device is restarted to change nodes.
follow_with_till() {
	stop_replica till
	point_relay till "$1"
	start_device till released
	deliver till "$1"
}

# cut_off_devices: they keep the connections that they have, but get no new ones.
cut_off_devices() {
	point_relay till
	point_relay van
}

# write_offline NODE: the node that till follows has stopped, and NODE still runs.
write_offline() {
	add till 1
	add till 10
	add "$1" 1000
	[[ $(pending released till) != '[]' ]] || fail "till has no pending writes while it is cut off"
	((${#UPGRADED[@]} > 0)) || leave_writes_on_van
}

leave_writes_on_van() {
	add van 100
	add van 200
	kv released van put stock milk '{"n":5}' >/dev/null
	kv released van del stock coffee >/dev/null
	pending released van >"$WORK/pending"
	grep -q 'tea.*milk.*coffee' "$WORK/pending" || fail "van lacks pending writes while it is cut off"
	kill -KILL "${REPLICA_PIDS[van]}"
	wait "${REPLICA_PIDS[van]}" 2>/dev/null || true
}

# upgrade_van NODE: that node still runs the release.
upgrade_van() {
	start_device van today
	pending today van >"$WORK/have"
	matches pending || fail "today's program does not find the pending writes that the release has stored"
	deliver van "$1"
	has_value "$1" stock milk '{"n":5}' || fail "the key that van has created is not delivered"
	[[ $(code kv today "$1" get stock coffee) == 3 ]] || fail "the delete of van is not delivered"
	ok "today's program opens the release's device directory, and delivers to a node of the release"
}

# devices_deliver NODE: that node has just been upgraded.
devices_deliver() {
	deliver till "$1"
	await 30 "a device of the release delivers its pending writes to $1 exactly once" has_sum stock tea "$STOCK"
	await 30 "it has the edits of the others" device_has_stock till
}

devices_after_upgrade() {
	add van 100
	deliver van b
	await 30 "the upgraded device delivers to an upgraded node" has_sum stock tea "$STOCK"
	stop_replica till
	stop_replica van
}
