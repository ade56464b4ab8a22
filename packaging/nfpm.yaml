# The .deb and the .rpm. packaging/dist.sh sets the variables.
name: kvnode
version: ${VERSION}
arch: ${ARCH}
platform: linux
section: database
maintainer: The kvnode authors
license: MIT
description: |-
  Distributed key-value store
  Eventual tables accept writes at any time, and handlers in WebAssembly resolve
  their conflicts. Strong tables use Raft and have transactions.
umask: 0o022
contents:
  - {src: "${BINARY}", dst: /usr/bin/kvnode, expand: true, file_info: {mode: 0o755}}
  - {src: packaging/kvnode.service, dst: /lib/systemd/system/kvnode.service, packager: deb}
  - {src: packaging/kvnode.service, dst: /usr/lib/systemd/system/kvnode.service, packager: rpm}
  - {src: packaging/kvnode-backup.service, dst: /lib/systemd/system/kvnode-backup.service, packager: deb}
  - {src: packaging/kvnode-backup.service, dst: /usr/lib/systemd/system/kvnode-backup.service, packager: rpm}
  - {dst: /etc/kvnode, type: dir}
  - {src: packaging/kvnode.yaml, dst: /etc/kvnode/kvnode.yaml, type: config|noreplace, packager: rpm}
  # postinstall.sh copies this, and turns users on in the copy. As a conffile, dpkg would offer to replace that at an upgrade.
  - {src: packaging/kvnode.yaml, dst: /usr/share/kvnode/kvnode.yaml, packager: deb}
  - {src: cli/completion/kvnode.bash, dst: /usr/share/bash-completion/completions/kvnode}
  - {src: cli/completion/kvnode.zsh, dst: /usr/share/zsh/vendor-completions/_kvnode, packager: deb}
  - {src: cli/completion/kvnode.zsh, dst: /usr/share/zsh/site-functions/_kvnode, packager: rpm}
  - {src: cli/completion/kvnode.fish, dst: /usr/share/fish/vendor_completions.d/kvnode.fish}
  - {dst: /usr/share/kvnode, type: dir}
  - {src: packaging/monitoring/alerts.yaml, dst: /usr/share/kvnode/alerts.yaml}
  - {src: packaging/monitoring/dashboard.json, dst: /usr/share/kvnode/dashboard.json}
  - {src: "${MANUAL}", dst: /usr/share/doc/kvnode, type: tree, expand: true}
  - {src: LICENSE, dst: /usr/share/doc/kvnode/copyright}
scripts:
  postinstall: packaging/postinstall.sh
  preremove: packaging/preremove.sh
  postremove: packaging/postremove.sh
# Identity providers and buckets are reached over HTTPS.
recommends: [ca-certificates]
overrides:
  deb:
    depends: [passwd]
  rpm:
    depends: [/usr/sbin/useradd]
