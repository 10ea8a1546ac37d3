# What happens on one of the machines n1, n2 and n3 of TestInstall/ByHand.
set -eux
name=$(hostname)
trap '[ $? = 0 ] || journalctl --no-pager --unit=holdfast --unit=demo | tail -n 200' EXIT
ip address add "10.0.0.${name#n}/24" dev host0
ip link set host0 up
cd /shared
. ./install-archive

# n1 runs init. Its copies reach the other machines through the shared directory.
scp() { to=${!#} && mkdir "to-${to%%:*}" && cp "${@:1:$#-1}" "to-${to%%:*}"; }
if [ "$name" = n1 ]; then
	. <(grep 'holdfast init' set-up)
	for number in 1 2 3; do . <(sed "s/n1/n$number/; s/0\.1:/0.$number:/" copy); done
	touch copied
fi
until [ -e copied ]; do sleep 0.1; done
cp "to-root@10.0.0.${name#n}"/* /etc/holdfast/
. ./start
holdfast health --wait 1m

# greet PASSWORD: prints this node's response to a client that checks the certificate.
greet() { ./client -connect "tls://10.0.0.${name#n}" -ca ca.pem -user app -password "$1"; }
greet "$(cat clients/app.password)" | grep connected
greet wrong | grep 'Authorization Violation'

property() { systemctl show --property="$1" --value holdfast; }
restarted() (
	set +x
	until [ "$(property NRestarts)" = "$1" ] && systemctl --quiet is-active holdfast; do sleep 0.1; done
)

# Only root and the service's account are operators. The unit hides most of /proc, and all other
# accounts, from the node.
as() { setpriv --reuid="$1" --regid="$1" --clear-groups "${@:2}"; }
http_status() { as "$1" bash -c 'exec 3<>/dev/tcp/127.0.0.1/8222; printf "%s HTTP/1.0\r\nHost: localhost\r\n\r\n" "$0" >&3; head -n 1 <&3' "$2" | cut -d ' ' -f 2; }
for uid in 0 "$(id -u holdfast)"; do
	[ "$(http_status "$uid" 'GET /debug/pprof/heap')" = 200 ]
	[ "$(http_status "$uid" 'POST /discard?store=absent')" = 409 ]
	as "$uid" holdfast found --without absent --yes 2>&1 | grep 'refused: .*absent'
done
for uid in 1234 65534; do
	[ "$(http_status $uid 'GET /debug/pprof/heap')" = 403 ]
	[ "$(http_status $uid 'POST /discard?store=absent')" = 403 ]
	as $uid holdfast found --without absent --yes 2>&1 | grep 'run the command again with sudo'
	as $uid holdfast status
done

case $name in
n1)
	systemctl kill --signal=KILL holdfast
	restarted 1
	systemctl kill --signal=STOP holdfast # WatchdogSec
	restarted 2

	systemctl stop holdfast
	rm -r /var/lib/holdfast/*
	systemctl start holdfast
	until [ "$(holdfast status | grep -c ' voter ')" = 3 ]; do sleep 0.1; done

	sed -i 's/^name = "edge-1"/name = "another"/' /etc/holdfast/site.toml
	! systemctl restart holdfast # the store is another cluster's
	[ "$(property ExecMainStatus) $(property ActiveState)" = "78 failed" ]
	touch refused
	until [ -e reloaded ]; do sleep 0.1; done
	touch over
	;;
n2)
	[ "$(ss -Hltn 'sport = 4222' | tr -s ' ' | cut -d ' ' -f 3)" = "$(cat /proc/sys/net/core/somaxconn)" ]
	pid=$(property MainPID)
	sed -i "s|^password_hash.*|$(grep ^password_hash site.toml | tail -n 1)|" /etc/holdfast/site.toml # that of sys
	systemctl reload holdfast
	until journalctl --unit=holdfast | grep 'configuration reloaded'; do sleep 0.1; done
	greet "$(cat clients/sys.password)" | grep connected
	greet "$(cat clients/app.password)" | grep 'Authorization Violation'
	# Only the node can refuse this edit, because the files are valid.
	cp /etc/holdfast/holdfast.toml valid.toml
	sed -i '/^\[cluster\]/d; 1i cluster.listen = "0.0.0.0:7999"' /etc/holdfast/holdfast.toml
	holdfast check --allow-loss
	if systemctl reload holdfast; then exit 1; fi
	until journalctl --unit=holdfast | grep 'holdfast: n2: cluster.listen is 0.0.0.0:7999'; do sleep 0.1; done
	cat valid.toml >/etc/holdfast/holdfast.toml
	sed -i '1i stoer = 1' /etc/holdfast/holdfast.toml
	if systemctl reload holdfast; then exit 1; fi
	until journalctl --unit=holdfast | grep 'holdfast.toml:1: unknown key'; do sleep 0.1; done
	[ "$(property MainPID) $(property ActiveState)" = "$pid active" ]
	if systemctl show --property=After multi-user.target | grep holdfast; then exit 1; fi

	# The store's key is a credential. The check comes first here, so that old versions of systemd
	# hide the credentials from it as new ones do.
	(umask 077 && head -c 32 /dev/urandom | base64 >/etc/store-key)
	sed -i '1c store_key_file = "$CREDENTIALS_DIRECTORY/store-key"' /etc/holdfast/holdfast.toml
	sed -i '/^ExecReload=-/d; /^\[Service\]/a LoadCredential=store-key:/etc/store-key' /etc/systemd/system/holdfast.service
	systemctl daemon-reload
	until [ -e refused ]; do sleep 0.1; done
	systemctl restart holdfast
	systemctl reload holdfast
	until [ "$(journalctl --unit=holdfast | grep -c 'configuration reloaded')" = 2 ]; do sleep 0.1; done
	until journalctl --unit=holdfast | grep 'credentials that systemd hides'; do sleep 0.1; done
	touch reloaded
	;;
n3)
	# Nodes may do all that they do: they publish, die, lose their disk and heal as the unit has it.
	sed 's/^Type=.*/Type=oneshot/; s/^\(ExecStart=[^ ]*\).*/\1 demo/; s/^TimeoutStartSec=.*/TimeoutStartSec=infinity/; /^Restart/d; /^Watchdog/d' \
		/etc/systemd/system/holdfast.service >/etc/systemd/system/demo.service
	systemctl start demo
	;;
esac
until [ -e over ]; do sleep 0.1; done
