#!/usr/bin/env bash
# Follows docs/start/going-live.md. The server is a bare Debian with systemd and Caddy, in a container that has only a loopback
# interface. The OpenID Connect server, SeaweedFS and Chromium join that network. For the name app.localhost, Caddy signs the certificate itself.
#
# Usage: internal/dev/scripts/going-live.sh     as root on Debian, after packaging/dist.sh and internal/dev/scripts/toolchains.sh seaweedfs
# BASE and MIRROR are as in internal/dev/scripts/deb.sh, but the two scripts need different BASEs. CHROMIUM and WEED name the programs.
set -euo pipefail
cd "$(dirname "$0")/../../.."
source internal/dev/scripts/lib.sh
source internal/dev/scripts/lib-debian.sh

export SITE=app.localhost ISSUER=http://127.0.0.1:9000 S3=http://127.0.0.1:9001
export npm_config_audit=false npm_config_fund=false npm_config_update_notifier=false npm_config_prefer_offline=true

# save_files PAGE: write each block that follows a line "Save this as `NAME`:".
save_files() {
	awk -v dir="$WORK/page" '
		/^Save this as `/ { split($0, words, "`"); file = dir "/" words[2] }
		file && /^```/ { inside = !inside; if (!inside) file = ""; next }
		inside { print >file }' "$1"
}

# build_page starts from the project that the tutorial leaves. clients/browsers tests the tutorial itself.
build_page() {
	local commands vite
	mkdir -p "$WORK/page/public"
	echo '{"type": "module"}' >"$WORK/page/package.json"
	touch "$WORK"/page/public/{anna,ben}.txt
	save_files docs/start/offline-app.md
	save_files "$PAGE"
	vite=$(jq -r .devDependencies.vite clients/browsers/package.json)
	packaging/clients.sh "$WORK" javascript
	check "the tutorial's project" npm install --prefix "$WORK/page" "vite@$vite" "$WORK"/kvnode-*.tgz
	commands=$(blocks "$PAGE" "Build the page")
	check "build the page" env -C "$WORK/page" bash -ec "${commands/oidc-client-ts idb-keyval/oidc-client-ts@3.5.0 idb-keyval@6.3.0}"
	cp -r "$WORK/page/dist" "$ROOT/srv"
}

use_seaweedfs
need curl node npm jq "${CHROMIUM:=chromium}"
CHROMIUM=$(command -v "$CHROMIUM")
start_debian systemd,age,ca-certificates,caddy
echo "127.0.0.1 localhost" >"$ROOT/etc/hosts" # an installer would write it, and Caddy needs it
PAGE=$WORK/going-live.md
sed "s|app.example.com|$SITE|g; s|https://login.example.com|$ISSUER|g; s|https://s3.example.com|$S3|g" docs/start/going-live.md >"$PAGE"
build_page

cd internal/dev/scripts/end-users
[[ node_modules/.package-lock.json -nt package-lock.json ]] || npm ci --ignore-scripts
export CHROMIUM INIT PAGE ROOT WORK
export -f blocks fail follow inside offer_later
nsenter --target "$INIT" --net node --test --test-timeout 600000 going-live.js
ok "going live"
