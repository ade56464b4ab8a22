# The steps of internal/dev/scripts/upgrade.sh for sites. The clients write to the table regional during the upgrade.
# shellcheck shell=bash

declare -rA SITES=([a]=eu [b]=us [c]=eu)

prepare_sites() { kv released a table create regional --scope site --storage disk; }

# knows_sites NODE
knows_sites() {
	[[ $(kv released "$1" cluster members --output json | jq -j '.. | .site? // empty | "\(.) "') == "${SITES[a]} ${SITES[b]} ${SITES[c]} " ]] &&
		[[ $(kv released "$1" table info regional --output json | jq -r '.. | .scope? // empty') == site ]]
}

# sites_are_kept NAME: b is alone in its site, so it must have the writes of the others at the level remote.
sites_are_kept() {
	local node
	for node in a b c; do knows_sites "$node" || fail "$node has lost a member's site or a table's scope"; done
	for node in a c; do
		kv released "$node" put regional "remote-$1-$node" x --ack remote >/dev/null
		has_value b regional "remote-$1-$node" x || fail "a write at $node with the level remote is not in the other site"
	done
	kv released b put regional "remote-$1-b" x --ack remote >/dev/null
	has_value a regional "remote-$1-b" x || has_value c regional "remote-$1-b" x || fail "a write at b with the level remote is not in the other site"
	ok "all nodes know the sites, and a write at the level remote is in both"
}
