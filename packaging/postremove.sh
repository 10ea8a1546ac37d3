#!/bin/sh
# Even a purge keeps the store in /var/lib/holdfast, the record in /var/lib/holdfast-record, their account, the secret and nats.conf.
if [ -d /run/systemd/system ]; then
	systemctl daemon-reload || true
fi
