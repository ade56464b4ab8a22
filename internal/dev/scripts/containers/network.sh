# A bridge with a DNS server, and a network namespace for each container. No address is used twice.
# shellcheck shell=bash

readonly SUBNET=192.0.2 ZONE=default.svc.cluster.local
declare -A ADDRESS=() DNS_NAMES=()
declare -i LAST_HOST=1

create_network() {
	printf 'nameserver %s.1\nsearch %s svc.cluster.local cluster.local\noptions ndots:5\n' $SUBNET $ZONE >"$WORK/resolv.conf"
	mount -t tmpfs tmpfs /run # keeps the names of the network namespaces private
	# With systemd-resolved, the file is a link into /run.
	[[ $(realpath -m /etc/resolv.conf) != /run/* ]] || install -D /dev/null "$(realpath -m /etc/resolv.conf)"
	mount --bind "$WORK/resolv.conf" /etc/resolv.conf
	ip -batch - <<-END
		link set lo up
		link add pods address 02:00:00:00:00:01 up type bridge
		address add $SUBNET.1/24 dev pods
	END
	touch "$WORK/hosts"
	dnsmasq --conf-file=/dev/null --no-resolv --no-hosts --local=/#/ --addn-hosts="$WORK/hosts" \
		--user=root --pid-file=/run/dnsmasq.pid --log-facility="$WORK/dnsmasq.log"
}

# attach CONTAINER
attach() {
	LAST_HOST+=1
	ADDRESS[$1]=$SUBNET.$LAST_HOST
	ip netns add "$1"
	ip link add "veth$LAST_HOST" master pods up type veth peer name eth0 netns "$1"
	ip -netns "$1" -batch - <<-END
		link set lo up
		link set eth0 up
		address add ${ADDRESS[$1]}/24 dev eth0
	END
}

# detach CONTAINER: packets for its address get no answer from now on.
detach() {
	ip link delete "veth${ADDRESS[$1]##*.}"
	ip netns delete "$1"
	publish "$1" ""
}

# publish CONTAINER NAMES: replace its DNS names.
publish() {
	DNS_NAMES[$1]=$2
	[[ -n ${DNS_FROZEN:-} ]] || update_dns
}

update_dns() {
	local name
	for name in "${!DNS_NAMES[@]}"; do
		[[ -z ${DNS_NAMES[$name]} ]] || echo "${ADDRESS[$name]} ${DNS_NAMES[$name]}"
	done >"$WORK/hosts.next"
	mv "$WORK/hosts.next" "$WORK/hosts"
	kill -HUP "$(</run/dnsmasq.pid)"
}

# freeze_dns: keep giving the current answers, as a cache does, until thaw_dns.
freeze_dns() { DNS_FROZEN=1; }

thaw_dns() {
	DNS_FROZEN=
	update_dns
}
