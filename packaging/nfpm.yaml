# The .deb and .rpm packages. dist.sh runs nfpm in a tree that stage.sh has filled.
name: holdfast
arch: ${ARCH}
version: ${VERSION}
version_schema: none
section: net
maintainer: The Holdfast maintainers
license: Apache-2.0
description: |-
  Replicated message streams for NATS clients
  Holdfast embeds a NATS server and serves the JetStream API from its own
  replicated log. A node that lost or corrupted its data heals by itself.
contents:
  - {src: usr/bin/holdfast, dst: /usr/bin/holdfast}
  - {src: usr/lib/systemd/system/holdfast.service, dst: /usr/lib/systemd/system/holdfast.service}
  - {src: usr/lib/systemd/system/holdfast-backup.service, dst: /usr/lib/systemd/system/holdfast-backup.service}
  - {src: usr/lib/systemd/system/holdfast-backup.timer, dst: /usr/lib/systemd/system/holdfast-backup.timer}
  - {src: usr/lib/systemd/system/holdfast-backup-dir.service, dst: /usr/lib/systemd/system/holdfast-backup-dir.service}
  - {src: usr/lib/systemd/system/holdfast-backup-dir.timer, dst: /usr/lib/systemd/system/holdfast-backup-dir.timer}
  - {src: usr/lib/systemd/system/holdfast-backup-failed@.service, dst: /usr/lib/systemd/system/holdfast-backup-failed@.service}
  - {src: usr/lib/systemd/system/holdfast-retry.service, dst: /usr/lib/systemd/system/holdfast-retry.service}
  - {src: usr/lib/sysusers.d/holdfast.conf, dst: /usr/lib/sysusers.d/holdfast.conf}
  - {dst: /etc/holdfast, type: dir}
  # dpkg would ask about an edited conffile whenever the default changes, so postinstall.sh copies the default instead.
  # rpm never asks, and would move the file away if the package no longer had it.
  - {src: packaging/holdfast.toml, dst: /usr/share/holdfast/holdfast.toml, file_info: {mode: 0644}, packager: deb}
  - {src: packaging/holdfast.toml, dst: /etc/holdfast/holdfast.toml, type: config|noreplace, file_info: {mode: 0644}, packager: rpm}
  - {src: etc/holdfast/holdfast.example.toml, dst: /etc/holdfast/holdfast.example.toml, packager: deb}
  - {src: etc/holdfast/holdfast.example.toml, dst: /etc/holdfast/holdfast.example.toml, type: config, packager: rpm}
  - {src: usr/share/man/man1/holdfast.1.gz, dst: /usr/share/man/man1/holdfast.1.gz}
  - {src: usr/share/bash-completion/completions/holdfast, dst: /usr/share/bash-completion/completions/holdfast}
  - {src: usr/share/fish/vendor_completions.d/holdfast.fish, dst: /usr/share/fish/vendor_completions.d/holdfast.fish}
  - {src: usr/share/zsh/site-functions/_holdfast, dst: /usr/share/zsh/vendor-completions/_holdfast, packager: deb}
  - {src: usr/share/zsh/site-functions/_holdfast, dst: /usr/share/zsh/site-functions/_holdfast, packager: rpm}
  - {src: usr/share/doc/holdfast, dst: /usr/share/doc/holdfast, type: tree}
  - {src: usr/share/doc/holdfast/LICENSE, dst: /usr/share/doc/holdfast/copyright, packager: deb}
scripts:
  postinstall: packaging/postinstall.sh
  preremove: packaging/preremove.sh
  postremove: packaging/postremove.sh
