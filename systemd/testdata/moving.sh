# The machine of TestInstall/FromMosquitto. It keeps its files, and each boot runs the next step. It moves from Mosquitto
# as a service, goes back, and moves again as a site that it deploys to itself.
set -eu -o pipefail
trap '[ $? = 0 ] || journalctl --no-pager --boot --unit=holdfast --unit=mosquitto --unit="app-*" | tail -n 40' EXIT
cd /shared
. ./manual.sh
. ./mosquitto.sh
export HOME=/root
host=10.0.0.1 key=/etc/ssl/private/broker.key

fails() { if "$@"; then return 1; fi; }
app_runs() { systemctl show --property=ActiveState,InvocationID app-Wants app-Requires; }
is_open() { mosquitto_pub -h $host -p 1884 -u pump -P secret -t pump/port -n; }
# serves BROKER: that program has the port and the data, the node has never failed, and both applications run.
serves() {
	while [[ $(systemctl list-jobs) =~ app-|holdfast|mosquitto ]]; do sleep 0.1; done
	[[ $(ss -Hltnp 'sport = 8883') == *"\"$1\""* ]]
	has_retained $host
	[ "$(systemctl show -P NRestarts holdfast)" = 0 ]
	fails systemctl is-failed mosquitto
	[ "$(app_runs | grep -c =active)" = 2 ]
}
start_sshd() {
	mkdir -p /run/sshd ~/.ssh
	[ -e ssh.key ] || ssh-keygen -q -t ed25519 -N '' -f ssh.key
	cp -p ssh.key ~/.ssh/id_ed25519
	echo "$host $(cat ssh.key.pub)" >~/.ssh/known_hosts
	systemd-sysusers --inline 'u sshd -'
	sed -i 's/^root:[^:]*/root:*/' /etc/shadow
	LD_LIBRARY_PATH=$(echo /ssh/usr/lib/*-gnu*) /ssh/usr/sbin/sshd -f /dev/null -h /shared/ssh.key \
		-o AuthorizedKeysFile=/shared/ssh.key.pub -o StrictModes=no -o KexAlgorithms=curve25519-sha256
	until [ -s /run/sshd.pid ]; do sleep 0.1; done
}
for_site() { sed -E "s/OLD|LEADER/$host/g; s/holdfast deploy/& --yes/"; }

step_1() {
	. ./install-archive
	echo '/dev/disk /var ext4 nofail' >/etc/fstab # the host mounts it, but deploy cannot know that
	printf '%s\n' '[Unit]' 'Before=holdfast.service machine.service' '[Service]' Type=oneshot "ExecStart=ip address add $host/32 dev lo" \
		>/etc/systemd/system/address.service
	start_mosquitto
	for relation in Wants Requires; do
		printf '%s\n' '[Unit]' {$relation,After}=mosquitto.service '[Service]' 'ExecStart=sleep infinity' >/etc/systemd/system/app-$relation.service
	done
	systemctl add-wants machine.service address holdfast mosquitto app-Wants app-Requires
	: The key lies where Debian keeps keys.
	systemd-sysusers --inline 'g ssl-cert -' 'm mosquitto ssl-cert'
	install -d -g ssl-cert -m 710 ${key%/*}
	install -g ssl-cert -m 640 /etc/mosquitto/certs/broker.key $key
	sed -i "s|^keyfile.*|keyfile $key|" /etc/mosquitto/conf.d/site.conf

	block mosquitto.md ConditionPathExists | follow
	for text in 'nats.include =' 'enable --now' 'user add admin'; do block install.md "$text" | follow; done
	block mosquitto.md 'sudo holdfast check' | fails follow
	sed -n 's/.*as root, run `\(.*\)`.*/\1/p' said >remedies
}

step_2() {
	serves mosquitto
	follow <remedies
	[ "$(stat -c %U:%G:%a $key)" = root:ssl-cert:640 ]
	line mosquitto.md 'sudo holdfast check' | fails follow
	said 'run `systemctl restart holdfast`'
	systemctl restart holdfast
	line mosquitto.md 'sudo holdfast check' | follow
	said 'in /var/lib/mosquitto/mosquitto.db were not imported'
}

step_3() {
	serves mosquitto
	before=$(app_runs)
	block mosquitto.md 'sudo holdfast migrate' | follow
	said 'imported retained messages: 1, sessions: 1, subscriptions: 1, queued messages: 1'
	serves holdfast
	[ "$(app_runs)" = "$before" ]
	follow <<<'holdfast check'
	fails said 'not imported'
}

step_4() {
	serves holdfast
	has_queued $host
	fails admits_valve $host
	mosquitto_passwd -b /etc/mosquitto/passwd valve new
	systemctl reload holdfast
	admits_valve $host

	: The way back stays open.
	systemctl disable --now holdfast
	rm /etc/mosquitto/moved
	systemctl start mosquitto
	serves mosquitto

	: The machine becomes a site. Its conf.d has only the README of Debian.
	rm -r /etc/holdfast /var/lib/holdfast{,-record}
	sed "s|$key|/etc/mosquitto/certs/broker.key|" /etc/mosquitto/conf.d/site.conf >>/etc/mosquitto/mosquitto.conf
	rm /etc/mosquitto/conf.d/site.conf
	start_sshd
	holdfast init --secure --dir site n1=$host
	cd site
	holdfast deploy --yes
	systemctl add-wants machine.service holdfast
	block mosquitto.md 'deploy --dry-run' | for_site | follow
	grep -x /mosquitto/passwd .gitignore
}

step_5() {
	serves mosquitto
	start_sshd
	cd site
	before=$(app_runs)
	block mosquitto.md LEADER | for_site | follow
	serves holdfast

	: A file of conf.d opens a port, until it is deleted.
	echo 'listener 1884' >mosquitto/conf.d/port.conf
	touch mosquitto/conf.d/other.conf
	holdfast deploy --yes
	is_open
	rm mosquitto/conf.d/port.conf
	holdfast deploy --yes
	fails is_open

	: The package is only unpacked here. Its removal would stop the unit, and delete it.
	block mosquitto.md 'apt remove' | sed 's/apt remove mosquitto/true/' | follow
	fails systemctl stop mosquitto
	rm $packaged_unit
	systemctl daemon-reload
	[ "$(app_runs)" = "$before" ]
}

step_6() {
	serves holdfast
	has_queued $host
	fails is_open
}

echo >>boots
boot=$(wc -l <boots)
PS4='+ boot $boot ${SECONDS}s '
set -x
"step_$boot"
[ "$(type -t "step_$((boot + 1))")" != function ] || touch /shared/reboot
