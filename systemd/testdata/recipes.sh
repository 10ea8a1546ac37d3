# The machines of TestInstall/Recipes. Each is a cluster of one member, and runs the code blocks of the manual that it
# has installed. n1 is a secure site. n2 has the configuration of a package, which names no store.
set -eu -o pipefail
trap '[ $? = 0 ] || { holdfast status; journalctl --no-pager --unit="holdfast*" | tail -n 40; }' EXIT
name=$(hostname)
ip address add "10.0.0.${name#n}/24" dev host0
ip link set host0 up
cd /shared
. ./install-archive
mkdir "$name"
cd "$name"

. /shared/manual.sh
# next SEQUENCE: publishes a message, which must get that sequence.
next() {
	holdfast health --wait 90s
	/shared/client "${login[@]}" -next "$1"
}
# drop_in NAME: does with its input what `systemctl edit holdfast` does.
drop_in() {
	install -D -m 644 /dev/stdin "/etc/systemd/system/holdfast.service.d/$1.conf"
	systemctl daemon-reload
}
move_store_away() { block restore.md 'mktemp -d' | follow; }
# restores SEQUENCE: follows the restore in its input. The next message must then get the sequence.
restores() {
	local commands
	commands=$(cat)
	move_store_away
	follow <<<"$commands"
	said 'is the store of member n1 of cluster'
	systemctl start --no-block holdfast
	next "$1"
	[[ $(holdfast status) = *'restored from a backup'* ]]
}
PS4='+ ${SECONDS}s '
set -x

if [ "$name" = n1 ]; then
	line deploy.md 'holdfast init' | sed 's/ n2=.*//' | follow
	cp site.toml nats.conf cluster.secret ca.pem n1/* /etc/holdfast/
	settings=/etc/holdfast/site.toml
	login=(-connect tls://10.0.0.1 -ca ca.pem -user admin -password "$(cat clients/admin.password)")
	import_flags="--server tls://admin:$(cat clients/admin.password)@10.0.0.1:4222 --tlsca /etc/holdfast/ca.pem"
else
	block install.md 'nats.include' | follow
	settings=/etc/holdfast/holdfast.toml
	login=(-connect 127.0.0.1)
	import_flags=
fi
block deploy.md '[[stream]]' | sed "s|site.toml|$settings|; /holdfast deploy/d" | follow
block archive.md 'dir = ' >>$settings
install -d -o holdfast -g holdfast /var/lib/holdfast-archive
drop_in archive <<<$'[Service]\nReadWritePaths=-/var/lib/holdfast-archive'
block service.md TimeoutStartSec | drop_in clock
[ "$(systemctl show --property=TimeoutStartUSec --value holdfast)" = 2min ]
block by-hand.md 'systemctl enable' | follow
systemctl stop holdfast-backup-dir.timer # at night it would add a backup

: Each kind of backup has one more message than the one before.
next 1
block backup.md 'systemctl start holdfast-backup-dir' | follow
said '^000001-chain1-.* "n1" .* complete'
said 'the backup is complete and intact'
mkdir -p vault/holdfast/n1 # this directory stands in for the backup server, and the script for ssh
install /dev/stdin to-vault <<<$'#!/bin/sh\ncd "$1" && shift && exec "$@"'
block backup.md 'rsync -a' | RSYNC_RSH=./to-vault follow
next 2
block backup.md 'holdfast backup --file' | follow
said 'wrote /var/backups/holdfast.backup'
said 'the backup is complete and intact'
next 3
moment=$(date -u +%FT%T.%NZ)
next 4

: The routine of an operator loses nothing.
block operations.md 'systemctl restart' | follow
block operations.md 'holdfast verify' | follow
block runbook.md 'holdfast report' | follow
tar -tzf report.tar.gz | grep status
cp /etc/holdfast/holdfast.toml /tmp/new.toml
cp /etc/holdfast/nats.conf /tmp/new.conf
block edits.md --in-place-of | follow
[ "$(grep -c 'is valid' said)" = 2 ]
block restore.md 'grep -rE' | follow
said /var/lib/holdfast-archive
line archive.md --list | sed 's/^\$ //' | follow
said '^CHAIN  *CLUSTER  *FROM  *TO  *INDEX  *ENCRYPTED'

: Each source restores its own state.
block restore.md 'holdfast restore --dir' >sources
grep -m 1 'holdfast-archive  ' sources | restores 5
first_store=$(echo /var/lib/holdfast.old.*)
grep -- --time sources | sed "s/2027-01-05T14:03:00Z/$moment/" | restores 4
grep -- --dir sources | restores 2
cp /var/backups/holdfast.backup .
grep -- --file sources | restores 3
block mosquitto.md 'restore --file' | follow
next 3

: An encrypted backup comes back, with a key that Holdfast reads and through pipes.
line encryption.md 'age-keygen -o' | follow
recipient=$(age-keygen -y backup.key)
rm holdfast.backup
block encryption.md 'age-keygen -o' | sed "1d; s/age1\.\.\./$recipient/" >commands
head -n -1 commands | follow
next 4
tail -n 1 commands | restores 4
cp backup.key yubikey.txt
block encryption.md yubikey.txt | sed "s/age1yubikey1\.\.\./$recipient/" >commands
head -n -1 commands | follow
next 5
sed 2d commands | restores 5

: The first store has three messages that the copy in the vault lacks. Two exports of it bring each back once.
move_store_away
grep -- --dir sources | sed 's|/var/backups/holdfast|vault/holdfast/n1|' | follow
systemctl start holdfast
holdfast health --wait 90s
for export in n1 n2; do holdfast inspect --store "$first_store" --export $export.jsonl; done
line restore.md 'import --add' | sed "s|\$| $import_flags|" | follow
said 'stream ORDERS: 3 messages imported'
next 5

: A drill with two restores leaves the data as it was.
block restore.md 'mkdir -m 700' | follow
grep -- --dir sources | follow
grep -- --dir sources | restores 2
block restore.md 'rmdir holdfast.real' | follow
systemctl start holdfast
next 6

: The key of the store is a sealed credential. A container has no TPM, so a key of the host seals it.
head -c 32 /dev/urandom | base64 >store.key
block encryption.md 'systemd-creds encrypt' | sed 's/--with-key=tpm2/--with-key=host/; s/#.*/<store.key/; /systemctl edit/d' | follow
block encryption.md LoadCredentialEncrypted | drop_in key
block operations.md 'systemctl restart' | follow
{ block encryption.md CREDENTIALS_DIRECTORY && cat $settings; } >edited
cat edited >$settings
holdfast check
block operations.md 'systemctl restart' | follow
next 7
systemctl stop holdfast
if holdfast verify --store /var/lib/holdfast; then exit 1; fi
block encryption.md 'systemd-creds decrypt' | follow
