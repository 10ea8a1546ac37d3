# The workstation of TestInstall/DeployAnUpgrade. It has the files of plain init, as every release writes them.
. /shared/ssh.sh
mkdir "it's a \$site" && cd "it's a \$site"
holdfast init --cluster plain n1=10.0.0.1 n2=10.0.0.2 n3=10.0.0.3
for member in $members; do
	printf '[[stream]]\nname = "ORDERS"\nsubjects = ["orders.>"]\n' >>$member/holdfast.toml
	cat /shared/password >>$member/nats.conf
done
echo text >"n2/it's a \$(file)"
deploy --package /shared/previous
on n2 'cat /etc/holdfast/it*' | grep -x text
fails /shared/client -connect 10.0.0.1
steady -connect 10.0.0.1,10.0.0.2,10.0.0.3 -user app -password "$(cut -d '"' -f 2 /shared/password)"
level() { on n1 holdfast status --json | sed -n 's/^ *"level": \([0-9]*\),/\1/p'; }
before=$(level)

# The operator interrupts the upgrade in its second restart. The next run leaves the first node alone.
holdfast deploy --yes >~/said 2>&1 &
await eval '[ "$(grep -c restarting ~/said)" -ge 2 ] || ! kill -0 $!'
kill -KILL $! || true
wait $! || true
said 'install holdfast .* in place of'
first=$(sed -n 's/: restarting//p' ~/said | head -n 1)
rm "n2/it's a \$(file)"
deploy
fails said "$first: restarting"
said 'not finalized'
[ "$(each holdfast status | grep -c "^holdfast $(holdfast version)")" = 3 ]
[ "$(level)" = "$before" ]
fails on n2 'ls /etc/holdfast/it*'
unharmed
