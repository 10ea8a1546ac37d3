#!/bin/sh
# Even a purge keeps the store in /var/lib/holdfast, the account that owns it, the secret and nats.conf.
if [ -d /run/systemd/system ]; then
	systemctl daemon-reload || true
fi
