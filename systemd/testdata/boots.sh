# The machine of TestInstall/ThroughBoots. It keeps its files, and each boot runs the next step. A disk is a directory
# that /etc/fstab binds, because a container has no block devices.
set -eu -o pipefail
trap '[ $? = 0 ] || { holdfast status; journalctl --no-pager --boot --unit=holdfast | tail -n 40; }' EXIT
cd /shared
config=/etc/holdfast/holdfast.toml

await() {
	{ local - && set +x; } 2>/dev/null
	local deadline=$((SECONDS + 90))
	until "$@"; do
		[ $SECONDS -lt $deadline ]
		sleep 0.5
	done
}
shows() { [[ $(holdfast status --json 2>&1) == *"$1"* ]]; }
fails() { if "$@"; then return 1; fi; }
# next SEQUENCE: publishes a message, which must get that sequence.
next() {
	holdfast health --wait 90s
	./client -connect 127.0.0.1 -next "$1"
}
healthy() { [[ $(holdfast status) == Healthy* ]]; }
unlisted() { shows "depends on the mount $1, which a boot may not bring back"; }
# The old process must be gone first, because it warns of its next start with the words that waits_for expects.
begin_restart() {
	systemctl stop holdfast
	systemctl start --no-block holdfast
}
waits_for() {
	await shows "$1"
	shows 'holdfast found --empty'
	fails holdfast health
}
configure() { printf '%s\n' "$@" '[[stream]]' 'name = "ORDERS"' 'subjects = ["orders.>"]' >$config; }
disk() { install -d -o holdfast -g holdfast "$@"; }
ram_disk='tmpfs /var/lib/holdfast tmpfs size=200m'

step_1() {
	. ./install-archive
	systemctl add-wants machine.service holdfast.service
	disk /var/data /var/disks/{new,usb}
	install -D -m 644 /dev/stdin /etc/systemd/system/holdfast.service.d/data.conf <<<$'[Service]\nReadWritePaths=/var/data'
	systemctl daemon-reload
	configure
	systemctl start holdfast
	next 1
	healthy

	: The store gets another path with an editor.
	configure 'store = "/var/data/other"'
	fails holdfast check
	holdfast check --allow-loss | grep 'warning: .*its data was in /var/lib/holdfast'
	fails systemctl reload holdfast
	await eval "journalctl --unit=holdfast | grep 'holdfast: n1 no longer uses the messages in /var/lib/holdfast'"
	holdfast reload --allow-loss
	systemctl reload holdfast
	configure
	systemctl reload holdfast # which ends the consent
	configure 'store = "/var/data/other"'
	begin_restart
	waits_for 'and store is /var/data/other now'
	configure
	echo '/var/disks/new /var/lib/holdfast none bind' >/etc/fstab
}

step_2() {
	: A new disk hides the store. The operator copies the store onto it.
	waits_for 'that path now leads to another disk'
	await eval "holdfast events | grep 'stopped in an orderly way'" # they outlast the boot and the store
	systemctl stop holdfast
	umount /var/lib/holdfast
	rm -r /var/disks/new/*
	cp -a /var/lib/holdfast/. /var/disks/new
	systemctl start holdfast
	next 2
	healthy
	: >/etc/fstab
	await unlisted /var/lib/holdfast
}

step_3() {
	: The disk is missing, and the old copy lies below it.
	await eval "journalctl --boot --unit=holdfast | grep 'holdfast found --older'"
	fails holdfast health
	fails holdfast check
	holdfast found --older --yes
	next 2
	shows 'has come back with an older state'
	fails healthy
	systemctl stop holdfast
	rm -r /var/lib/holdfast/*
	systemctl start --no-block holdfast
	await shows 'has lost all data'
	next 1 # an unused node would wait for nothing

	: The store moves to a disk that is mounted by hand.
	disk /var/data/usb
	mount --bind /var/disks/usb /var/data/usb
	configure 'store = "/var/data/usb/store"'
	begin_restart
	waits_for 'its data was in /var/lib/holdfast'
	holdfast found --empty --yes
	next 1
	await unlisted /var/data/usb
	fails holdfast found --empty --yes
}

step_4() {
	: The node goes on when that disk appears.
	waits_for 'its data was in /var/data/usb/store'
	mount --bind /var/disks/usb /var/data/usb
	next 2
	echo '/var/disks/usb /var/data/usb none bind,noauto' >/etc/fstab
	await healthy

	: The archive is bound from /home, which the unit hides, onto a path behind a link.
	disk /home/archive /var/data/archive
	ln -s data /var/link
	printf '%s\n' "$ram_disk" '/home/archive /var/link/archive none bind' >/etc/fstab
	mount --bind /home/archive /var/data/archive
	configure 'store = "/var/data/usb/store"' 'archive.dir = "/var/data/archive"'
	systemctl restart holdfast
	next 3
	systemctl stop holdfast
	configure 'archive.dir = "/var/data/archive"'
}

step_5() {
	next 4
	healthy
	systemctl stop holdfast
	sed -i 's/bind$/bind,noauto/' /etc/fstab
}

step_6() {
	: The disk of the archive is absent, with and without its line.
	waits_for '/var/link/archive is not mounted'
	echo "$ram_disk" >/etc/fstab
	waits_for 'its data was in /var/data/archive'
	mount --bind /home/archive /var/data/archive
	next 5
	await unlisted /var/data/archive
	systemctl stop holdfast
	rm /etc/systemd/system/machine.service.wants/holdfast.service
}

step_7() {
	: The archive is below an overlay in RAM, and the record is read-only.
	disk /run/overlay/{upper,work}
	mount -t overlay -o lowerdir=/home/archive,upperdir=/run/overlay/upper,workdir=/run/overlay/work overlay /var/data/archive
	mount -o bind,ro /var/lib/holdfast-record /var/lib/holdfast-record
	systemctl start holdfast
	next 6
	shows 'overlayfs holds archive.dir'
	shows 'acknowledged are lost'
	await shows 'cannot write its record'
	configure 'archive.dir = "/var/data/archive"' 'overlay_lasts = true'
	systemctl restart holdfast
	next 7
	fails shows overlayfs
}

echo >>boots
boot=$(wc -l <boots)
PS4='+ boot $boot ${SECONDS}s '
set -x
"step_$boot"
[ "$(type -t "step_$((boot + 1))")" != function ] || touch reboot
