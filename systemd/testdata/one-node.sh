# The machine of TestInstall/OneNode.
set -eu -o pipefail
trap '[ $? = 0 ] || { holdfast status || true; journalctl --no-pager --unit="holdfast*" | tail -n 40; }' EXIT
cd /shared
. ./install-archive
. ./manual.sh
config=/etc/holdfast/holdfast.toml host=broker.example.org

await() {
	{ local - && set +x; } 2>/dev/null
	local deadline=$((SECONDS + 90))
	until "$@"; do
		[ $SECONDS -lt $deadline ]
		sleep 0.5
	done
}
fails() { if "$@"; then return 1; fi; }
warns() { [[ $(holdfast status --json) == *next_start* ]]; }
is_active() { systemctl --quiet is-active "$1"; }
new_password() { sed -n 's/^password: *//p' said; }
PS4='+ ${SECONDS}s '
set -x

: The recipe turns backups on, and adds a user.
sed -n '/^## Start the node/,/^## Add a stream/p' /usr/local/share/doc/holdfast/docs/operate/install.md |
	sed -n '/^```sh/,/^```$/{/^```/!p}' | follow
admin_password=$(new_password)
login=(-user admin -password "$admin_password")
is_active holdfast-backup-dir.timer
systemctl start holdfast-backup-dir
./client -connect 127.0.0.1 "${login[@]}"
fails ./client -connect 127.0.0.1

: The status warns while a boot would not start the service.
systemctl disable holdfast
await warns
holdfast status | grep -o 'systemctl enable holdfast' | sort -u | follow
await fails warns

: A device publishes into a stream.
echo "127.0.0.1 localhost $host" >/etc/hosts
block install.md '[[stream]]' >>$config
block install.md 'user add device' | follow
device_password=$(new_password)
await eval 'holdfast definitions | grep ORDERS'
block install.md mosquitto_pub | sed "s/-P PASSWORD/-P $device_password/; s/--password PASSWORD/--password $admin_password/" |
	HOME=/root PATH=/shared:$PATH follow
said eggs

: Pebble issues the certificates on this machine.
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=localhost -addext subjectAltName=DNS:localhost \
	-keyout pebble.key -out pebble.pem
echo '{"pebble": {"listenAddress": "127.0.0.1:14000", "managementListenAddress": "127.0.0.1:15000",
	"certificate": "/shared/pebble.pem", "privateKey": "/shared/pebble.key"}}' >pebble.json
PEBBLE_VA_ALWAYS_VALID=1 PEBBLE_VA_NOSLEEP=1 PEBBLE_WFE_NONCEREJECT=0 pebble -config pebble.json >pebble.txt &
await curl -sf --cacert pebble.pem -o root.pem https://localhost:15000/roots/0
await curl -sf --cacert pebble.pem -o /dev/null https://localhost:14000/dir
install /dev/stdin /usr/local/bin/certbot <<'END'
#!/bin/sh
REQUESTS_CA_BUNDLE=/shared/pebble.pem exec python3 -c 'import sys, certbot.main; sys.exit(certbot.main.main())' "$@" \
	--server https://localhost:14000/dir --non-interactive --agree-tos --register-unsafely-without-email
END
next() { ./client -connect tls://$host -ca root.pem "${login[@]}" -next "$1"; }
block certificates.md 'certbot certonly' | follow
block certificates.md '[nats.tls]' | follow
next 2
certificate() { holdfast status | grep '^certificate of tls'; }
await certificate
first=$(certificate) pid=$(systemctl show --property=MainPID holdfast)
certbot renew --force-renewal --no-random-sleep-on-renew
await eval '[ "$(certificate)" != "$first" ]'
[ "$(systemctl show --property=MainPID holdfast)" = "$pid" ]
next 3
await fails warns

: The unit mends the owner of a usual file.
chown root:root /etc/holdfast/nats.key
holdfast check
systemctl reload holdfast
fails warns

: It cannot mend a link to the files of certbot.
check_fails() {
	fails holdfast check 2>said
	said "DOES NOT START AGAIN while its account cannot read $1"
}
live=/etc/letsencrypt/live/$host
ln -sf $live/privkey.pem /etc/holdfast/nats.key
fails systemctl reload holdfast
await warns
check_fails /etc/holdfast/nats.key
RENEWED_LINEAGE=$live holdfast-renewed
await fails warns

: The same holds for a file that nats.conf names, and for a stopped node.
echo "websocket { listen: '127.0.0.1:8080', tls { cert_file: '$live/fullchain.pem', key_file: '$live/privkey.pem' } }" >/etc/holdfast/nats.conf
check_fails $live/privkey.pem
await warns
systemctl stop holdfast
check_fails $live/privkey.pem
: >/etc/holdfast/nats.conf
holdfast check

: The disk of the store comes late. A dangling link stands for the missing device.
mv /var/lib/holdfast /var/unplugged
ln -s /var/plugged /var/disk
echo '/var/disk /var/lib/holdfast none bind,nofail' >/etc/fstab
systemctl daemon-reload
fails systemctl start holdfast
await is_active holdfast-retry
systemctl stop holdfast
await fails is_active holdfast-retry
fails systemctl start holdfast
await eval '[ "$(journalctl --unit=holdfast | grep -c "Dependency failed")" -ge 3 ]'
mv /var/unplugged /var/plugged
holdfast health --wait 90s
next 4
await fails is_active holdfast-retry

: The next boot would mount a disk over the store.
systemctl stop holdfast
umount /var/lib/holdfast
: >/etc/fstab
systemctl daemon-reload
cp -a /var/plugged/. /var/lib/holdfast
systemctl start holdfast
next 5
echo '/dev/new /var/lib/holdfast ext4 nofail' >/etc/fstab
fails holdfast check 2>said
said 'the next boot mounts a disk over'
await warns
