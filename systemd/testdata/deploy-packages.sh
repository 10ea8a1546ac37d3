# The workstation of TestPackages. n1 has the .deb and n2 has the .rpm, as they come. n3 is empty and uses dpkg.
. /shared/ssh.sh
for machine in n1 n3; do # dpkg must know a package of the system
	on $machine 'mkdir -p /var/lib/dpkg/{info,updates} && printf "Package: base\nStatus: install ok installed\nMaintainer: -\nArchitecture: all\nVersion: 1\nDescription: -\n" >/var/lib/dpkg/status && touch /var/lib/dpkg/info/base.list'
done
on n2 'install -D /dev/stdin /usr/local/bin/rpm' <<<'exec /usr/bin/rpm "$@" $([ "$1" = --query ] || echo --nodeps)' # rpm does not know that Debian has /bin/sh
on n1 'cd /shared && . ./install-deb'
on n2 'cd /shared && . ./install-rpm'
holdfast init --secure --cluster edge-1 n1=10.0.0.1 n2=10.0.0.2 n3=10.0.0.3
deb=$(echo /shared/*.deb) rpm=$(echo /shared/*.rpm)
deploy --package "$deb" --package "$rpm"
[ "$(grep -c 'install holdfast' ~/said)" = 1 ]
on n3 dpkg --status holdfast
[ "$(each 'command -v holdfast' | sort -u)" = /usr/bin/holdfast ]
each test ! -e /etc/systemd/system/holdfast.service

# Other builds of the program stand for an older release. Only the machine's own format may replace it.
each 'cp /usr/bin/holdfast /usr/bin/other && echo >>/usr/bin/other && mv /usr/bin/other /usr/bin/holdfast'
refused --package "$deb"
said 'n2 .*pass the .rpm file'
deploy --package "$deb" --package "$rpm"
[ "$(grep -c 'restarting' ~/said)" = 3 ]
[ "$(each sha256sum /usr/bin/holdfast | cut -d " " -f 1 | sort -u)" = "$(sha256sum </usr/local/bin/holdfast | cut -d " " -f 1)" ]
deploy
[ "$(grep -c 'up to date' ~/said)" = 3 ]
