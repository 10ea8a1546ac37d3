# The workstation of TestInstall/DeployWithoutADeadMember. It follows the remedy in the status.
. /shared/ssh.sh
mkdir site && cd site
warns() { [[ $(on n1 holdfast status) = *'delete the line of n3'* ]]; }
next() { /shared/client -connect tls://10.0.0.1 -ca ca.pem -user app -password "$(cat clients/app.password)" -inbox "$inbox" -next "$1"; }
blackout() {
	each 'systemctl stop var-lib-holdfast.mount && test ! -e /var/lib/holdfast/current'
	each systemctl start --no-block holdfast
	each holdfast health --wait 2m
}

holdfast init --secure --cluster edge-1 --ram-disk 64MB n1=10.0.0.1 n2=10.0.0.2 n3=10.0.0.3
inbox=$(sed -n 's/.*"inbox_prefix": "\(.*\)".*/\1/p' clients/app.json)
printf '[[stream]]\nname = "ORDERS"\nsubjects = ["orders.>"]\n' >>site.toml
deploy
next 1

on n3 'systemctl stop holdfast && kill $(cat /run/sshd.pid)'
members="n1 n2"
poll warns
sed -i '/name = "n3"/d' site.toml
rm -r n3
deploy
poll fails warns
blackout
next 2
blackout
next 3

sed -i 's/^]/  { name = "n4", host = "10.0.0.4" },\n]/' site.toml
deploy
members="n1 n2 n4"
blackout
next 4
