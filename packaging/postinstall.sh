#!/bin/sh
# The package neither starts nor restarts the node. A first start would give the store the default
# names, and the members of a cluster must restart one after the other.
set -e
if command -v systemd-sysusers >/dev/null; then
	systemd-sysusers holdfast.conf
elif ! getent passwd holdfast >/dev/null; then
	useradd --system --user-group --home-dir /var/lib/holdfast --shell /usr/sbin/nologin --comment Holdfast holdfast
fi
# The unit creates this too, but the root may be read-only by then.
install -d -o holdfast -g holdfast -m 700 /var/lib/holdfast-record
# For a first installation, dpkg passes "configure" without an earlier version.
config=/etc/holdfast/holdfast.toml
if [ "$1" = configure ] && [ -z "${2-}" ] && [ ! -e $config ] && [ ! -L $config ]; then
	install -m 644 /usr/share/holdfast/holdfast.toml $config
	sync $config
fi
# holdfast.toml includes this file. The package does not own it, because it may exist already.
if [ ! -e /etc/holdfast/nats.conf ]; then
	echo "# Accounts, users and TLS for clients, in nats-server's syntax." |
		install -m 640 -g holdfast /dev/stdin /etc/holdfast/nats.conf
fi
if [ -d /run/systemd/system ]; then
	systemctl daemon-reload || true
	if systemctl --quiet is-active holdfast; then
		echo "The old version of holdfast is still running. Run 'systemctl restart holdfast' on one member after the other."
	fi
fi
