#!/bin/sh
# Even a purge keeps the store in /var/lib/holdfast, the record in /var/lib/holdfast-record, their account, the secret and nats.conf.
# dpkg purges holdfast.toml only if a package before 0.9 has installed it.
if [ -d /run/systemd/system ]; then
	systemctl daemon-reload || true
fi
