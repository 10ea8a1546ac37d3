# The workstation of TestInstall/DeployThroughTheUplink, which also runs the hub. The site north has n1, n2 and n3, and
# the site south has one member on the machine n4.
if [ "$(hostname) $(id -u)" = "workstation 0" ]; then
	(until [ -e /shared/set-up.done ]; do sleep 1; done && ip rule add ipproto 6 dport 22 unreachable; rm /shared/set-up.done) &
fi
. /shared/ssh.sh
mkdir "it's 100%" && cd "it's 100%"
holdfast init --secure --cluster hub --dir hub h1=10.0.0.100 >/dev/null
(cd hub && holdfast invite north && holdfast invite south) >/dev/null
holdfast run --config hub/h1/holdfast.toml --store ~/store 2>/shared/hub.log &
holdfast init --secure --hub hub/invitations/north.toml --tunnel --dir north n1=10.0.0.1 n2=10.0.0.2 n3=10.0.0.3 >/dev/null
holdfast init --secure --hub hub/invitations/south.toml --tunnel --dir south n1=10.0.0.4 >/dev/null
cp /usr/local/bin/holdfast upgrade && echo >>upgrade
cp upgrade broken && echo broken >>broken
cat >/shared/refuse.conf <<'END'
[Service]
ExecStartPre=/bin/sh -c '! tail -c 7 /usr/local/bin/holdfast | grep -q broken'
END
members="n1 n3" each 'mkdir /usr/local/sbin && busybox --install -s /usr/local/sbin'

# both FUNCTION: runs it for the two sites at once, each with its own ~/said.
both() {
	mkdir -p ~/north ~/south
	(HOME=~/south site=south members=n1 timeout=10s && $1) >/shared/south.log 2>&1 &
	local south=$!
	(HOME=~/north site=north timeout=20s && $1)
	wait $south
	cat /shared/south.log
}

: A tunnel to a closed port is refused while direct ssh can still correct it.
sed -i 's/^ssh_port = 22$/ssh_port = 2222/' south/site.toml
refused --dry-run --dir south
said 'nothing listens on port 2222'
sed -i 's/^ssh_port = 2222$/ssh_port = 22/' south/site.toml

: The sites are set up over direct ssh. From then on they can only dial out.
both 'eval deploy --dir $site'
touch /shared/set-up.done
await test ! -e /shared/set-up.done
fails ssh 10.0.0.4 true

: One command deploys both sites, and the fleet knows before and afterwards which are behind.
fleet_says() { holdfast fleet --dir hub north south >~/said 2>&1 && said "$1" && fails said '  directory: '; }
echo '# an edit' | tee -a north/site.toml >>south/site.toml
poll fleet_says 'behind their directories: 2 of 2'
poll deploy --via hub --dry-run north south
deploy --via hub --soak 1s north south
said '^2 sites: 2 deployed'
poll fleet_says 'behind their directories: 0 of 2'
said "^north .* $(tail -n 1 north/deployments.txt | cut -d ' ' -f 1)"

# on MEMBER COMMAND...: logs in to a member of $site with the manual's command.
on() (
	set +x
	command=("${@:2}")
	ssh() { command ssh -o ClearAllForwardings=yes "$@" "${command[@]}"; }
	. <(sed "s/north/$site/g; s/n1/$1/g" /shared/login)
)
# taken_back FLAG...: expects a deployment to fail, and to leave the site as it was.
taken_back() {
	local before
	before=$(installed)
	refused --via hub --dir $site --timeout $timeout "$@"
	said 'all machines have their old files'
	[ "$(installed)" = "$before" ]
	each holdfast health
}

change() {
	poll on n1 true
	: A machine with an unknown key is not trusted.
	mv $site/known_hosts ~/known_hosts
	refused --via hub --dir $site --dry-run
	said 'Host key verification failed'
	mv ~/known_hosts $site/known_hosts

	: An upgrade continues its cut upload: in the same run at south, and in the next run at north.
	: >~/said
	holdfast deploy --yes --via hub --dir $site --package upgrade >~/said 2>&1 &
	await eval "said ': has [1-9]' || ! kill -0 $!"
	if [ $site = south ]; then
		kill $(cat /proc/$!/task/*/children)
		wait $! || { cat ~/said && false; }
		[ "$(grep -A 1 -m 1 'connecting again' ~/said | grep -c ': has [1-9]')" = 1 ]
	else
		kill $!
		fails wait $!
		deploy --via hub --dir $site --package upgrade
		[ "$(grep -c 'has copied the release from n1' ~/said)" = 2 ]
		fails said ': has 0'
	fi
	each "[ \$(stat -Lc %s /proc/\$(systemctl show --property=MainPID --value holdfast)/exe) = $(stat -c %s upgrade) ] && [ ! -e /var/lib/holdfast-bundle ]"

	: After this change the uplink does not return. At north, the other members still have theirs.
	cp $site/hub.toml ~/hub.toml
	sed -i 's/:7522/:7523/' $site/hub.toml
	taken_back
	if [ $site = north ]; then said 'the uplink of n. has not returned'; else said 'n1: is reachable again'; fi
	cp ~/hub.toml $site/hub.toml

	: This program passes every check, and does not start.
	each 'install -D -m 644 /shared/refuse.conf /run/systemd/system/holdfast.service.d/refuse.conf'
	taken_back --package broken
	if [ $site = north ]; then said 'Job for holdfast.service failed'; else said 'n1: is reachable again' && said 'Failed to start holdfast'; fi
}
both change
