# The workstation of TestInstall/DeployAnUpgrade. It has the files of init --open, as every release writes them.
. /shared/ssh.sh
mkdir "it's a \$site" && cd "it's a \$site"
holdfast init --open --cluster plain n1=10.0.0.1 n2=10.0.0.2 n3=10.0.0.3
for member in $members; do
	printf '[[stream]]\nname = "ORDERS"\nsubjects = ["orders.>"]\nmax_age = "1d"\n' >>$member/holdfast.toml
	cat /shared/password >>$member/nats.conf
done
echo text >"n2/it's a \$(file)"
deploy --package /shared/previous --restore --from /shared/release-0.8-empty.backup
on n2 'cat /etc/holdfast/it*' | grep -x text
fails /shared/client -connect 10.0.0.1
steady -connect 10.0.0.1,10.0.0.2,10.0.0.3 -user app -password "$(cut -d '"' -f 2 /shared/password)"
level() { on n1 holdfast status --json | sed -n 's/^ *"level": \([0-9]*\),/\1/p'; }

# The restored cluster has an old level, so the new release waits until the previous one is finalized.
old=$(installed)
refused --dry-run --json
refused
said 'run `sudo holdfast upgrade --finalize` on n1'
[ "$(installed)" = "$old" ]
deploy --keep-release
on n1 holdfast upgrade --finalize --yes
poll eval '[ "$(each holdfast upgrade | grep -c "nothing to finalize")" = 3 ]'
before=$(level)

# The new release checks beside nodes of the previous one.
cp -a . ~/edited
sed -i '$a storage = "memory"' ~/edited/n?/holdfast.toml
refused --dir ~/edited
said 'forbids this change of storage'
for member in $members; do echo 'accounts { APP { jetstream: enabled } }' >~/edited/$member/nats.conf; done
refused --dir ~/edited --dry-run
said '^  no client can reach stream "ORDERS" of account $G'
said 'pass --allow-loss'

# The workstation dies in an upgrade with which no node starts. Each machine takes it back by itself.
for member in $members; do printf '[http]\nlisten = "127.0.0.1:443"\n' >>$member/holdfast.toml; done
deploy_until ': restarting' --allow-loss # the running nodes foresee that failure
kill -KILL $!
wait $! || true
first=$(sed -n 's/: restarting//p' ~/said)
# One machine loses power. A boot empties /run, and starts the enabled units together.
cut_power() {
	on $1 'cd /run && rm holdfast-deploy/session && for lock in holdfast-deploy.lock holdfast-deploy/step.*.lock; do flock $lock true; done'
	on $1 'systemctl is-enabled holdfast-rollback && systemctl stop holdfast-rollback holdfast && rm -r /run/holdfast-deploy'
}
cut_power $first
on $first systemctl start holdfast holdfast-rollback
# On the others, the time runs out.
for member in $members; do
	[ $member = $first ] || on $member "flock /run/holdfast-deploy.lock sh -c 'echo 0 >/run/holdfast-deploy/left'"
done
for member in $members; do poll on $member test ! -e /etc/systemd/system/holdfast-rollback.service; done
[ "$(installed)" = "$old" ]
each holdfast health
sed -i '/^\[http]$/,$d' n?/holdfast.toml

# The operator interrupts the upgrade in its second restart. The next run leaves the first node alone.
holdfast deploy --yes >~/said 2>&1 &
await eval '[ "$(grep -c restarting ~/said)" -ge 2 ] || ! kill -0 $!'
kill -KILL $! || true
wait $! || true
said 'install holdfast .* in place of'
said 'was taken back on n1, n2, n3'
first=$(sed -n 's/: restarting//p' ~/said | head -n 1)
rm "n2/it's a \$(file)"
deploy
said 'is not confirmed on n1, n2, n3'
fails said "$first: restarting"
said 'not finalized'
[ "$(each holdfast status | grep -c "^holdfast $(holdfast version)")" = 3 ]
[ "$(level)" = "$before" ]
each test -s /var/lib/holdfast-record/record
fails on n2 'ls /etc/holdfast/it*'
unharmed

# A higher limit outlasts a rollback, and blocks no deployment of the old files.
sed -i 's/"1d"/"2d"/; $a [http]\nlisten = "127.0.0.1:443"' n?/holdfast.toml
refused --allow-loss
said 'these changes stay too'
sed -i 's/"2d"/"1d"/; /^\[http]$/,$d' n?/holdfast.toml
deploy
said 'the cluster keeps these higher limits'

# The plan knows an archive that the service cannot write.
on n2 'mkdir /var/used && touch /var/used/file'
sed -i '1i archive.dir = "/var/used"' n2/holdfast.toml
refused --dry-run
said 'the service cannot write archive.dir /var/used'
sed -i 1d n2/holdfast.toml

# The power fails while the stores move. The members that have moved keep their new stores.
each install -d -o holdfast -g holdfast /var/moved
sed -i 's|^store = .*|store = "/var/moved"|' n?/holdfast.toml
deploy_until ': restarting'
first=$(sed -n 's/: restarting//p' ~/said | head -n 1)
await eval '[ "$(grep -c restarting ~/said)" -ge 2 ] || ! kill -0 $!'
kill -KILL $!
wait $! || true
for member in $members; do cut_power $member; done
each systemctl start --no-block holdfast holdfast-rollback
each holdfast health --wait 1m
on $first grep /var/moved /etc/holdfast/holdfast.toml
[ "$(each 'ls /etc/holdfast/.rollback' | grep -c state.kept)" -lt 3 ]
for member in $members; do poll on $member test ! -e /etc/systemd/system/holdfast-rollback.service; done

# The machines become a site on RAM disks, which hide no store.
each 'systemctl stop holdfast && rm -rf /etc/holdfast /etc/systemd/system/holdfast.service.d'
mkdir ~/ram && cd ~/ram
holdfast init --open --cluster plain --ram-disk 64MB --archive '/var/my archive' n1=10.0.0.1 n2=10.0.0.2 n3=10.0.0.3
for member in $members; do printf '[[stream]]\nname = "ORDERS"\nsubjects = ["orders.>"]\n' >>$member/holdfast.toml; done
refused
said 'would hide its files'
each rm -r /var/lib/holdfast /var/lib/holdfast-record
deploy
[ "$(on n2 findmnt --noheadings --output FSTYPE,SIZE /var/lib/holdfast | xargs)" = "tmpfs 64M" ]
/shared/client -connect 10.0.0.1 -next 1

# A shutdown unmounts a RAM disk only after its node has written the archive.
shut_down='systemctl stop var-lib-holdfast.mount && test ! -e /var/lib/holdfast/current && rm -f /run/holdfast-restored'
each "$shut_down"
each systemctl start --no-block holdfast
each holdfast health --wait 2m
/shared/client -connect 10.0.0.2 -next 2

# Only a copy of one archive survives. The first restore fails, and the machine with its data reboots.
each "$shut_down"
mkdir ~/vault ~/tmp && export TMPDIR=~/tmp
on n3 'tar -C "/var/my archive" -cf - .' | tar -C ~/vault -xf -
each 'rm -r "/var/my archive"'
on n3 'install -D -m 644 /dev/stdin /run/systemd/system/holdfast.service.d/fail.conf && systemctl daemon-reload' <<<$'[Service]\nExecStartPre=/bin/false'
refused --restore --from ~/vault
said 'n1: restoring'
on n3 'rm -r /run/systemd/system/holdfast.service.d'
on n1 "$shut_down && systemctl start holdfast && ! systemctl is-active holdfast"
refused
said 'with --restore again'
sed -i 's/"64MB"/"80MB"/' n2/holdfast.toml
deploy --restore --from ~/vault
said 'restore cluster "plain" with its data up to 20'
/shared/client -connect 10.0.0.3 -next 3
[ "$(on n2 findmnt --noheadings --output SIZE /var/lib/holdfast | xargs)" = 80M ]
each test ! -e /etc/systemd/system/holdfast.service.d/restore.conf
refused --restore --from ~/vault
said 'a restore overwrites nothing'
[ -z "$(ls ~/tmp)" ]

# Without its stores, the site leaves its archives only with the flag.
each "$shut_down"
sed -i 's|/var/my archive|/var/other|' n?/holdfast.toml
refused
said 'the site starts empty, without the data'
deploy --allow-loss
/shared/client -connect 10.0.0.1 -next 1
