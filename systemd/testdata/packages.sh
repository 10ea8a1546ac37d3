# What happens on the machines of TestPackages: n1 tries the .deb, n2 the .rpm, and n3 the changes
# to the service.
set -eux
name=$(hostname)
trap '[ $? = 0 ] || journalctl --no-pager --unit=holdfast | tail -n 100' EXIT
property() { systemctl show --property="$1" --value holdfast; }
fails() { if "$@"; then return 1; fi; }

# api PORT SUBJECT BODY: prints the response to a request.
api() (
	exec 3<>"/dev/tcp/127.0.0.1/$1"
	printf 'CONNECT {"verbose":false}\r\nSUB reply 1\r\nPUB %s reply %d\r\n%s\r\n' "$2" ${#3} "$3" >&3
	timeout 60 sed -n '/^MSG /{n;p;q}' <&3
)

# /usr is the host's and read-only. What the packages install goes to a tmpfs of this machine.
mkdir -p /var/overlay/{upper,work} /var/lib/dpkg/{info,updates}
touch /var/lib/dpkg/status
mount -t overlay -o lowerdir=/usr,upperdir=/var/overlay/upper,workdir=/var/overlay/work overlay /usr
cd /shared
format=deb
if [ "$name" = n2 ]; then
	format=rpm
	rpm() { command rpm --nodeps "$@"; } # rpm does not know that Debian has /bin/sh
fi

# Up to 0.8, the .deb had its configuration as a conffile, with other defaults. An upgrade keeps it, edited or not.
if [ "$name" = n1 ]; then
	mkdir -p /run/old/{DEBIAN,etc/holdfast}
	printf '%s\n' 'Package: holdfast' 'Version: 0.1' 'Architecture: all' 'Maintainer: -' 'Description: -' >/run/old/DEBIAN/control
	printf '/etc/holdfast/%s\n' holdfast.toml holdfast.example.toml >/run/old/DEBIAN/conffiles
	echo '# old' | tee /run/old/etc/holdfast/holdfast{,.example}.toml
	dpkg-deb --build /run/old /run/old.deb
	for content in '# old' 'store = "/srv/moved"'; do
		dpkg -i /run/old.deb
		echo "$content" | tee /etc/holdfast/holdfast{,.example}.toml
		. ./install-deb </dev/null
		. ./install-deb </dev/null
		[ "$(cat /etc/holdfast/holdfast.toml)" = "$content" ]
		dpkg --purge holdfast
	done
fi

. ./install-$format
id holdfast
[ "$(property ActiveState)" = inactive ]
systemctl start holdfast
holdfast health
api 4222 '$JS.API.STREAM.CREATE.S' '{"name":"S"}' | grep '"created"'
api 4222 S kept | grep '"seq": *1'

case $name in
n1 | n2)
	zgrep -c 'holdfast init' /usr/share/man/man1/holdfast.1.gz # with -q, gzip may fail on the closed pipe
	ls /usr/share/zsh/*/_holdfast /usr/share/fish/vendor_completions.d/holdfast.fish /usr/share/doc/holdfast/docs/operate/install.md
	(. /usr/share/bash-completion/completions/holdfast && complete -p holdfast)

	# The example timer's backup, restored by root where no store directory exists.
	systemctl enable --now holdfast-backup.timer
	systemctl start holdfast-backup.service
	[ "$(stat -c '%U %a' /var/backups/holdfast/*day.backup)" = "holdfast 600" ]
	systemctl enable --now holdfast-backup-dir.timer
	holdfast backup -c /etc/holdfast/holdfast.toml --dir /var/backups/holdfast # the timer goes on from the files of root
	systemctl start holdfast-backup-dir.service
	holdfast restore --check --dir /var/backups/holdfast
	systemctl stop holdfast
	rm -r /var/lib/holdfast
	holdfast restore -c /etc/holdfast/holdfast.toml --file /var/backups/holdfast/*day.backup
	[ -z "$(find /var/lib/holdfast ! -user holdfast)" ]
	systemctl start holdfast
	api 4222 '$JS.API.STREAM.INFO.S' '' | grep '"messages": *1,'

	systemctl enable holdfast
	pid=$(property MainPID)
	echo '# edited' >>/etc/holdfast/holdfast.toml
	if [ $format = deb ]; then . ./install-deb; else rpm --reinstall holdfast-*.rpm; fi
	[ "$(property MainPID) $(property UnitFileState)" = "$pid enabled" ]
	grep edited /etc/holdfast/holdfast.toml

	. ./remove-$format
	[ $format != deb ] || dpkg --purge holdfast
	fails kill -0 "$pid"
	fails test -e /usr/bin/holdfast
	fails test -L /etc/systemd/system/multi-user.target.wants/holdfast.service
	fails test -L /etc/systemd/system/timers.target.wants/holdfast-backup.timer
	fails test -L /etc/systemd/system/timers.target.wants/holdfast-backup-dir.timer
	. ./install-$format
	systemctl start holdfast
	api 4222 '$JS.API.STREAM.INFO.S' '' | grep '"messages": *1,'
	;;
n3)
	mkdir /etc/systemd/system/holdfast.service.d /etc/credstore
	sed -i 's/127.0.0.1:4222/127.0.0.1:443/' /etc/holdfast/holdfast.toml
	fails systemctl restart holdfast
	until journalctl --unit=holdfast | grep CAP_NET_BIND_SERVICE; do sleep 0.1; done
	cp low-port /etc/systemd/system/holdfast.service.d/port.conf
	systemctl daemon-reload
	systemctl restart holdfast
	api 443 '$JS.API.STREAM.INFO.S' '' | grep '"messages": *1,'

	# One member of three, with its secret as a credential.
	systemctl stop holdfast
	holdfast init --dir /run/init a=127.0.0.1 b=127.0.0.1 c=127.0.0.1
	mv /run/init/a/cluster.secret /etc/credstore/
	sed 's|"cluster.secret"|"$CREDENTIALS_DIRECTORY/cluster.secret"|; s|"data"|"$STATE_DIRECTORY/data"|' /run/init/a/holdfast.toml >/etc/holdfast/holdfast.toml
	cp credential /etc/systemd/system/holdfast.service.d/credential.conf
	systemctl daemon-reload
	systemctl enable holdfast
	systemctl mask console-getty systemd-logind # nobody logs in here
	systemctl start multi-user.target
	[ "$(property ActiveState)" = activating ]
	systemctl start holdfast
	property StatusText | grep '^waiting: '
	fails holdfast health
	systemctl reload holdfast
	until journalctl --unit=holdfast | grep 'configuration reloaded'; do sleep 0.1; done
	;;
esac
