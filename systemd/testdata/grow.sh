# The machines of TestInstall/GrowOnRAMDisks. n1 is also the workstation, and /shared/site is its directory.
set -eu -o pipefail
trap '[ $? = 0 ] || { holdfast status || true; journalctl --no-pager --unit=holdfast | tail -n 40; }' EXIT
name=$(hostname)
ip address add "10.0.0.${name#n}/24" dev host0
ip link set host0 up
cd /shared
. ./install-archive
. ./manual.sh
mkdir -p site && cd site

await() {
	{ local - && set +x; } 2>/dev/null
	until "$@"; do sleep 0.5; done
}
copy_files() { cp site.toml nats.conf cluster.secret ca.pem "$name"/* /etc/holdfast/; }
next() { ../client -connect "tls://10.0.0.$1" -ca ca.pem -user admin -password "$(cat clients/admin.password)" -next "$2"; }
all_vote() { [ "$(holdfast status | grep -c ' voter ')" = 3 ]; }

install_member() (
	copy_files
	cd /root
	{ holdfast check 2>&1 || true; } | grep -o 'holdfast /var/lib/holdfast tmpfs .* 0 0' >>/etc/fstab
	mount --mkdir /var/lib/holdfast
	install -d -o holdfast -g holdfast /var/lib/holdfast-archive
	printf '[Service]\n%s\n' "$(inline archive.md ReadWritePaths)" | install -D -m 644 /dev/stdin /etc/systemd/system/holdfast.service.d/override.conf
	inline by-hand.md 'holdfast check && ' | follow
	holdfast health --wait 2m
	[ "$(findmnt --noheadings --output FSTYPE,SIZE /var/lib/holdfast | xargs)" = "tmpfs 64M" ]
)
set -x

if [ "$name" != n1 ]; then
	await test -e prepared
	install_member
	touch "$name.started"
	await test -e over
	exit
fi

holdfast init --secure --ram-disk 64MB n1=10.0.0.1
printf '[[stream]]\nname = "ORDERS"\nsubjects = ["orders.>"]\n' >>site.toml
install_member
next 1 1

: The archive brings the message back after a shutdown.
systemctl stop holdfast
umount /var/lib/holdfast
mount /var/lib/holdfast
systemctl start holdfast
holdfast health --wait 2m
next 1 2

: The node grows to three, and the new members go on without it.
sed -i 's/^]/  { name = "n2", host = "10.0.0.2" },\n  { name = "n3", host = "10.0.0.3" },\n]/' site.toml
holdfast prepare
touch prepared
copy_files
systemctl reload holdfast
await all_vote
await test -e n2.started -a -e n3.started
systemctl stop holdfast
next 2 3
touch over
