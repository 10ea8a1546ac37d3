# The start of each script that tests `holdfast deploy`. It returns only on the workstation, as the account operator
# in its home directory. Every other machine runs sshd until that script has ended. Machine nX has the address
# 10.0.0.X. The operator logs in to n2 as admin, who may use sudo, and to the others as root.
set -eu -o pipefail
name=$(hostname)

# await COMMAND...: repeats the command until it succeeds.
await() {
	{ local - && set +x; } 2>/dev/null
	until "$@"; do sleep 0.1; done
}

# poll COMMAND...: is await for a command that asks other machines, and would otherwise keep a processor busy.
poll() {
	{ local - && set +x; } 2>/dev/null
	until "$@"; do sleep 1; done
}

# account NAME: adds an account that sshd does not take for a locked one.
account() {
	systemd-sysusers --inline "u $1 - - /home/$1 /bin/bash"
	install -d -o "$1" "/home/$1"
	sed -i 's/^\([^:]*\):[^:]*/\1:*/' /etc/shadow
}

serve() {
	# /usr is the host's and read-only. sshd, sudo and whatever gets installed lie on top of it.
	mkdir -p /var/overlay/{upper,work} /run/sshd /etc/pam.d /etc/ssh
	mount -t overlay -o lowerdir=/ssh/usr:/usr,upperdir=/var/overlay/upper,workdir=/var/overlay/work overlay /usr
	mount -t tmpfs -o mode=755 tmpfs /usr/local
	systemd-sysusers --inline 'u sshd -'
	account admin
	chmod u+s /usr/bin/sudo
	echo 'admin ALL = (root) NOPASSWD: ALL' | install -m 440 /dev/stdin /etc/sudoers
	printf '%s sufficient pam_permit.so\n' auth account session >/etc/pam.d/sudo
	echo "127.0.0.1 localhost $name" >/etc/hosts
	echo 'echo "Welcome to $(hostname)"' >/home/admin/.bashrc
	ssh-keygen -q -t ed25519 -N '' -f /etc/ssh/ssh_host_ed25519_key
	printf '%s\n' 'HostKey /etc/ssh/ssh_host_ed25519_key' 'AuthorizedKeysFile /shared/operator.pub' 'StrictModes no' 'KexAlgorithms curve25519-sha256' >/etc/sshd.conf
	/usr/sbin/sshd -f /etc/sshd.conf -E "/shared/$name.sshd" -o PidFile=/run/sshd.pid
	await test -s /run/sshd.pid
	echo "10.0.0.${name#n} $(cat /etc/ssh/ssh_host_ed25519_key.pub)" >"/shared/$name.new"
	mv "/shared/$name.new" "/shared/$name.host"
	until [ -e /shared/over ]; do sleep 1; done
	[ ! -e /shared/failed ] || journalctl --no-pager --unit='holdfast*' | tail -n 60
}

if [ "$(id -u)" = 0 ]; then
	[ "$name" = workstation ] && number=100 || number=${name#n}
	ip address add "10.0.0.$number/24" dev host0
	ip link set host0 up
	if [ "$name" != workstation ]; then
		serve
		touch "/shared/$name.ended"
		exit
	fi
	account operator
	chmod 1777 /shared
	if [ -e /shared/holdfast.tar.gz ]; then
		tar -C / -xzf /shared/holdfast.tar.gz ./usr/local/bin/holdfast
	else
		dpkg-deb --fsys-tarfile /shared/*.deb | tar -C /usr/local --strip-components=2 -xf - ./usr/bin/holdfast
	fi
	status=0
	HOME=/home/operator setpriv --reuid=operator --regid=operator --clear-groups bash "$0" || status=$?
	[ $status = 0 ] || touch /shared/failed
	touch /shared/over
	for host in /shared/*.host; do await test -e "${host%host}ended"; done
	exit $status
fi

cd
mkdir -m 700 .ssh
ssh-keygen -q -t ed25519 -N '' -f .ssh/id_ed25519
cp .ssh/id_ed25519.pub /shared/operator.pub
printf 'Host 10.0.0.2\nUser admin\nHost *\nUser root\nBatchMode yes\n' >.ssh/config
for machine in $(cat /shared/machines); do
	[ "$machine" = workstation ] || { await test -e "/shared/$machine.host" && cat "/shared/$machine.host" >>.ssh/known_hosts; }
done

# on NAME COMMAND...: runs a command as root on a machine.
on() { ssh -o ControlMaster=auto -o ControlPath=~/.ssh/%h -o ControlPersist=yes "root@10.0.0.${1#n}" "${@:2}"; }

# each COMMAND...: runs it on the members, which are n1, n2 and n3 at first.
members="n1 n2 n3"
each() { for member in $members; do on "$member" "$@"; done; }
pids() { each systemctl show --property=MainPID --value holdfast; }
# installed: identifies all that a deployment changes. A hash of the program would take long.
installed() { each 'stat -c %s /usr/local/bin/holdfast && sha256sum /etc/systemd/system/holdfast.service $(find /etc/holdfast/* -type f | sort) /etc/holdfast/.deployed'; }

# deploy [FLAG...], refused [FLAG...]: expect exit code 0 or 1. said PATTERN: expects that they have printed it.
deploy() { holdfast deploy --yes "$@" 2>&1 | tee ~/said; }
refused() {
	local status=0
	holdfast deploy --yes "$@" 2>&1 | tee ~/said || status=$?
	[ $status = 1 ]
}
# deploy_until PATTERN FLAG...: starts a deployment in the background, and returns when it has printed that.
deploy_until() {
	: >~/said
	holdfast deploy --yes "${@:2}" >~/said 2>&1 &
	await eval "said '$1' || ! kill -0 $!"
}
said() { grep -q -- "$1" ~/said; }
fails() { if "$@"; then return 1; fi; }

# steady ARGUMENT...: starts the client of client_test.go. unharmed: ends it, and expects that no publish has failed.
steady() {
	/shared/client -steady "$@" >~/steady &
	steady=$!
	await grep -qs . ~/steady
}
unharmed() {
	kill $steady || true
	local status=0
	wait $steady || status=$?
	cat ~/steady
	return $status
}

PS4='+ ${SECONDS}s '
set -x
