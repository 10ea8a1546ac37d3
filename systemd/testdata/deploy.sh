# The workstation of TestInstall/Deploy. All machines are empty at first.
. /shared/ssh.sh
mkdir site && cd site
# The manual's commands, with the answer to their question.
follow() { (holdfast() { command holdfast "$@" <<<yes; } && . "/shared/$1") 2>&1 | tee ~/said; }
greet() { /shared/client -connect "tls://10.0.0.${1#n}" -ca ca.pem -user "$2" -password "$(cat "clients/$2.password")"; }
voters() { on n1 holdfast status | sed -n 's/^  \(n[0-9]\) *voter .*/\1/p' | xargs; }
reports() { [[ $(holdfast status) = *"$1"* ]]; }
lacks() { local status && status=$(holdfast status) && [[ $status != *"$1"* ]]; }
count() { grep -c -- "$1" ~/said || true; }

: n2 runs no program from /var or /tmp. n3 has the tools of BusyBox, whose flock has only these options.
on n2 'for dir in /var /tmp; do mount --bind $dir $dir && mount -o remount,bind,noexec $dir; done'
on n3 'install -D /dev/stdin /usr/local/sbin/flock' <<'END'
#!/bin/sh
case $1 in -[sxun] | [!-]*) exec /usr/bin/flock "$@" ;; *) exit 1 ;; esac
END
on n3 'busybox --install -s /usr/local/sbin'

follow set-up
[ "$(voters)" = "n1 n2 n3" ]
each systemctl --quiet is-enabled holdfast '&&' systemctl --quiet is-active holdfast-backup-dir.timer
[ "$(on n2 'cd /etc/holdfast && stat -c "%F %U:%G %a" *' | sort -u)" = "regular file root:holdfast 640" ]
[ "$(on n2 'cd /etc/holdfast && sha256sum *' | sort -k 2)" = "$({ sha256sum ca.pem cluster.secret nats.conf site.toml && cd n2 && sha256sum *; } | sort -k 2)" ]
on n2 'touch -h -d "2 days ago" /etc/systemd/system/timers.target.wants/holdfast-backup-dir.timer'
poll reports 'run `systemctl start holdfast-backup-dir.timer holdfast-backup-dir` there'
on n2 systemctl start holdfast-backup-dir.timer holdfast-backup-dir
on n2 'cd /var/backups/holdfast && mv manifests ../manifests && touch manifests'
fails on n2 systemctl start holdfast-backup-dir.service
before=$(pids)

: A stream and a user need no restart.
holdfast user add worker --publish 'orders.>'
follow add-stream
key() { sed -n "s/^ *\"$1\": \"\(.*\)\",*$/\1/p" clients/app.json; }
steady -connect "$(key url)" -ca "$(key ca)" -user "$(key user)" -password "$(key password)" -inbox "$(key inbox_prefix)"
greet n3 worker
[ "$(pids)" = "$before" ]
said 'add user "worker"'
[ "$(count 'stream "ORDERS"')" = 1 ]

: The site takes the place of a Mosquitto on n1, without a restart. Later members get its files too.
. /shared/mosquitto.sh
on n1 'set -e && . /shared/mosquitto.sh && start_mosquitto'
leader=$(on n1 holdfast status --json | sed -n 's/.*"leader": *"n\([0-9]\)".*/\1/p')
for step in copy import; do
	sed "s/OLD/10.0.0.1/; s/LEADER/10.0.0.$leader/" /shared/mosquitto-$step >/shared/step
	follow step
done
has_queued 10.0.0.2
mosquitto_passwd -b mosquitto/passwd valve new # the next deployment brings it

: A definition that the cluster would refuse stops the deployment, and a loss of messages needs its flag.
sed -i 's/^max_age = "30d"/max_age = "1d"\nstorage = "memory"/' site.toml
refused --dry-run
said 'forbids this change of storage'
sed -i 's/^storage = "memory"/allow_shrink = true/' site.toml
refused
said 'the new max_age of stream "ORDERS".* removes messages earlier than the present one: the stream has [0-9]* message'
deploy --allow-loss
on n2 holdfast definitions | grep 'max_age = "1d"'
admits_valve 10.0.0.3
poll lacks 'has other'
[ "$(pids)" = "$before" ]

: A store must survive a restart and a boot. So must any other file.
cp n1/holdfast.toml ~/n1.toml
sed -i '/^store = /d; 1i store = "/var/tmp/store"' n1/holdfast.toml
refused --dry-run --allow-loss
said 'store /var/tmp/store is below /var/tmp.*choose another directory'
on n1 'mkdir -p /srv/disk /var/disk && mount --bind /var/disk /srv/disk && install -d -o holdfast /srv/disk/store'
sed -i 's|/var/tmp/store|/srv/disk/store|' n1/holdfast.toml
refused --dry-run
said 'store /srv/disk/store depends on the mount /srv/disk, which a boot may not bring back'
said 'pass --allow-loss'
on n1 'echo "/var/disk /srv/disk none bind" >>/etc/fstab && head -c 32 /dev/urandom | base64 | install -m 600 /dev/stdin /run/store.key'
sed -i '1i store_key_file = "/run/store.key"' n1/holdfast.toml
refused --dry-run
said 'the file /run/store.key is on the RAM disk /run'
deploy --dry-run --allow-loss
on n1 'umount /srv/disk'
refused --dry-run --allow-loss
said 'may have an older store on its disk'
on n1 'rm /etc/fstab'
cp ~/n1.toml n1/holdfast.toml

: A new directory for the archive needs no preparation.
sed -i '1i archive.dir = "/var/lib/holdfast-archive"' n1/holdfast.toml
deploy --dry-run
[ "$(grep -c 'cannot write' ~/said)" = 0 ]
cp ~/n1.toml n1/holdfast.toml

: A failed backup is a finding at every member. Files that root has copied do not make it fail.
poll reports 'the nightly backup of n2 has failed'
lacks 'no backup is known'
on n2 'cd /var/backups/holdfast && rm manifests && umask 077 && cp -r ../manifests . && chown 1234 lock'
reports 'remove the cause, and run `systemctl start holdfast-backup-dir`'
on n2 systemctl start holdfast-backup-dir
fails on n2 test -e /var/lib/holdfast-backup-dir.failed

: An edit on a machine stops the deployment until it is fetched.
on n2 'echo "# edited on n2" >>/etc/holdfast/site.toml'
refused
said '^+# edited on n2'
deploy --fetch
test ! -e n2/site.toml
grep 'edited on n2' site.toml
poll lacks 'the nightly backup of n2' # its remedy was carried out above

: A check that fails on one machine keeps the others as they are.
sed -i '1i store_key_file = "absent.key"' n3/holdfast.toml
refused
said 'n3 (10.0.0.3): .*absent.key'
sed -i 1d n3/holdfast.toml
on n1 '! grep "edited on n2" /etc/holdfast/site.toml'

: A new certificate, a new secret and a setting that needs a restart, all at once.
rm n3/nats.pem
head -c 32 /dev/urandom | base64 >cluster.secret
sed -i '1i scrub_mb_per_s = 16' site.toml
: All connections break during the first restart.
deploy_until ': restarting'
kill $(cat /proc/$!/task/*/children) || true
wait $! || { cat ~/said && false; }
said 'connecting again'
said 'issue a certificate for member n3'
[ "$(count ': restarting')" = 3 ]
[ "$(each journalctl --unit=holdfast | grep -c ': Stopping holdfast')" = 3 ]
[ "$(each journalctl --unit=holdfast | grep -c 'cannot write its directory of the backups')" = 0 ]
[ "$(each holdfast status | grep -c -e '^secret' -e 'need a restart')" = 0 ]
greet n3 app

: A change that passes the check, but with which no node starts, is taken back.
before=$(installed)
cp -a . ~/good
sed -i --follow-symlinks 's/:8443"/:443"/' site.toml n?/holdfast.toml
echo text >n1/new.txt
refused --dry-run
said 'cannot listen on 0.0.0.0:443'
refused --allow-loss
said ':443: bind: permission denied'
said 'all machines have their old files'
[ "$(installed)" = "$before" ]
each holdfast health
rm n1/new.txt
cp -a ~/good/. .

: A node that has encrypted its store keeps the key.
holdfast init --open --dir ~/other n1=10.0.0.4 >/dev/null
deploy --dir ~/other
head -c 32 /dev/urandom | base64 >~/other/n1/store.secret
sed -i '1i store_key_file = "store.secret"' ~/other/n1/holdfast.toml
on n4 'mkdir -p /run/systemd/system/holdfast.service.d && cat >/run/systemd/system/holdfast.service.d/fail.conf' <<'END'
[Service]
ExecStartPost=/bin/sh -c 'test -e /var/lib/holdfast/failed || ! touch /var/lib/holdfast/failed'
END
refused --dir ~/other
said 'it keeps the new files'
on n4 'holdfast health --wait 1m && rm -r /run/systemd/system/holdfast.service.d /var/lib/holdfast/failed'

: A machine of another cluster is refused.
sed -i 's/^]/  { name = "n4", host = "10.0.0.4" },\n]/' site.toml
refused
said 'n4 (10.0.0.4): it runs member n1 of cluster holdfast'
on n4 'systemctl stop holdfast && rm -r /etc/holdfast'
refused
said 'n4 (10.0.0.4): .*/var/lib/holdfast'
on n4 'test ! -e /etc/holdfast && rm -r /var/lib/holdfast'

: A new member.
before=$(pids)
deploy
[ "$(voters)" = "n1 n2 n3 n4" ]
greet n4 app

: A copy from before the new member is outdated, and a new directory is foreign.
refused --dir ~/good
said 'this directory is outdated'
holdfast init --secure --cluster edge-1 --dir ~/foreign n1=10.0.0.1 n2=10.0.0.2 n3=10.0.0.3 >/dev/null
refused --dir ~/foreign
said 'set up from another directory'

: The directory is lost and rebuilt. A member has an ssh address of its own, and a file comes from outside.
mkdir ~/rebuilt && cd ~/rebuilt
echo 'n2 = "root@10.0.0.2:22"' >ssh.toml
follow rebuild
said 'authority/ca.key'
cp -r ~/site/{authority,clients} .
echo '# for all sites' >~/common.toml
sed -i '1i include = ["../common.toml"]' site.toml

: A dead machine, and its replacement.
on n3 'systemctl stop holdfast && kill $(cat /run/sshd.pid)'
echo '# n3 lacks this line' >>nats.conf
refused
said 'n3 (10.0.0.3) is unreachable: .*Connection refused'
said 'it lacks _parent/common.toml, nats.conf, site.toml$'
on n4 'grep "n3 lacks" /etc/holdfast/nats.conf'
sed -i 's/10.0.0.3/10.0.0.5/' site.toml
deploy --dry-run
said 'issue a certificate for member n3 at 10.0.0.5'
on n5 'test ! -e /etc/holdfast && test ! -e /usr/local/bin/holdfast'
deploy
[ "$(voters)" = "n1 n2 n3 n4" ]
greet n5 app
has_retained 10.0.0.5
on n5 systemctl --quiet is-active holdfast-backup-dir.timer
members="n1 n2"
[ "$(pids)" = "$(head -n 2 <<<"$before")" ]

: A power failure has left the program and the unit empty.
on n4 'systemctl stop holdfast && : >/usr/local/bin/holdfast && : >/etc/systemd/system/holdfast.service && systemctl daemon-reload'
refused
said 'pass --overwrite'
deploy --overwrite
greet n4 app

: Nothing is left to do, and nothing is left behind.
holdfast deploy </dev/null | tee ~/said
[ "$(count 'up to date')" = 4 ]
each test ! -e /var/lib/holdfast-deploy
[ -z "$(each 'find /etc /usr/local -name "*.deploy-*" -o -name holdfast-rollback.service')" ]
[ -z "$(ls /tmp)" ]
unharmed
