# The steps of `holdfast deploy` on a machine. They run as root in any POSIX shell, also with the tools of BusyBox.
# None of them touches a store; storage.sh has those that do. They must work on a machine without the program, and they
# leave all that needs to know Holdfast's formats to `holdfast step`.
set -eu
umask 022
cd /
export LC_ALL=C PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
config=/etc/holdfast
uploads=/var/lib/holdfast-deploy # /tmp and /run may be too small
bundles=/var/lib/holdfast-bundle # outlives a connection and a reboot
way_back=$config/.rollback
run=/run/holdfast-deploy
has() { command -v "$1" >/dev/null; }
uploads_gone=75 # an exit code

fail() { printf '%s\n' "$1" >&2 && exit "${2-1}"; }
hash_of() { sha256sum <"$1" | cut -d ' ' -f 1; }
# A power failure can leave an empty file. That is no program, although the shell runs it with success.
program() {
	for path in /usr/local/bin/holdfast /usr/bin/holdfast; do
		if [ -x $path ] && [ -s $path ]; then
			echo $path
			return
		fi
	done
}

# hold SESSION [again]: keeps other deployments out until the input ends or falls silent. It prints "locked". A session
# that connects again gets "over" instead if anything else has happened on the machine meanwhile. The request has put
# this file into $script, and the later steps read it from $run.
hold() {
	[ -d /run/systemd/system ] || fail "it does not run systemd"
	for needed in flock unshare tar base64 sha256sum timeout; do has $needed || fail "it lacks the program $needed; install it"; done
	exec 9>/run/holdfast-deploy.lock
	waited=0
	until flock -n 9; do
		[ $waited -lt 15 ] || fail "another deployment is at work there, or two members have this machine; a lost connection frees it after two minutes"
		sleep 1
		waited=$((waited + 1))
	done
	if [ $# = 1 ]; then
		mkdir -p $run
		chmod 700 $run
		rm -f $run/step.*
		printf %s "$script" >$run/step.$1.sh
		echo "$1" >$run/session
	elif is_session "$1"; then
		[ ! -e $run/timeout ] || cp $run/timeout $run/left
	else
		echo over
		return
	fi
	echo locked
	while [ -n "$(timeout 120 head -n 1 9>&-)" ]; do :; done
	[ ! -d $uploads ] || flock $uploads rm -rf $uploads
}
is_session() { [ "$(cat $run/session 2>/dev/null)" = "$1" ]; }

# once SESSION NUMBER FUNCTION ARGUMENT...: runs a step that changes the machine. The step goes on without its
# connection. A second call with that number waits for the step, and only repeats its result.
once() {
	is_session "$1" || fail "another deployment has been there, or the machine has taken the change back"
	result=$run/step.$1.$2
	shift 2
	exec 7>"$result.lock"
	flock 7
	if [ ! -s "$result" ]; then
		trap '' HUP
		set +e
		(
			set -e
			"$@"
		) </dev/null >"$result.out" 2>"$result.err"
		echo $? >"$result"
	fi
	cat "$result.out"
	case $(cat "$result") in
	0) ;;
	$uploads_gone) fail "$(cat "$result.err")" $uploads_gone ;;
	*) fail "$(cat "$result.err")" ;;
	esac
}

# use_uploads: keeps the end of the session from deleting the uploads before this step has ended.
use_uploads() {
	[ ! -d $uploads ] || { exec 8<$uploads && flock -s 8; }
	[ -d $uploads ] || fail "it has deleted the uploaded files, because the connection was lost" $uploads_gone
}

facts() {
	arch=$(uname -m) manager= installed=$(program)
	# BusyBox has commands of these names, which cannot install our packages.
	if dpkg --version >/dev/null 2>&1 && [ -s /var/lib/dpkg/status ]; then
		manager=deb arch=$(dpkg --print-architecture) # a 64-bit kernel may run a 32-bit system
	elif rpm --version >/dev/null 2>&1; then
		manager=rpm
	fi
	printf 'arch %s\nmanager %s\nprogram %s\n' "$arch" "$manager" "$installed"
	if [ -n "$installed" ]; then
		hash=$(hash_of "$installed")
		printf 'program-hash %s\nversion %s\n' "$hash" "$("$installed" version 2>/dev/null | head -n 1)"
	fi
	running=/proc/$(systemctl show --property=MainPID --value holdfast)/exe
	if [ "$running" -ef "$installed" ]; then
		echo "running-hash $hash"
	elif [ -e "$running" ]; then
		echo "running-hash $(hash_of "$running")"
	fi
	echo "enabled $(systemctl is-enabled holdfast 2>/dev/null)"
	for timer in holdfast-backup-dir.timer holdfast-backup.timer; do
		case $(systemctl is-enabled $timer 2>/dev/null)/$(systemctl is-active $timer 2>/dev/null) in
		enabled/active | masked/*) echo "backups on" ;;
		esac
	done
	for state in $way_back/state.*; do [ ! -e $state ] || echo "trial ${state##*.} $(cat $state)"; done
	[ ! -e $run/due ] || echo "trial-due restart"
	for key in /etc/ssh/ssh_host_*_key.pub; do [ ! -f $key ] || printf 'host-key %s\n' "$(head -n 1 $key)"; done
	cat /proc/net/tcp /proc/net/tcp6 2>/dev/null | sed -n 's/^ *[0-9]*: [0-9A-F]*:\([0-9A-F]*\) [0-9A-F:]* 0A .*/listens \1/p'
	describe $config/.deployed $config/*.toml $config/*.secret
}

# describe PATH...: prints the path, hash, access, origin and content of each file that exists.
describe() {
	for path; do
		[ -f "$path" ] || continue
		hash=$(hash_of "$path") origin=other content=-
		if is_default "$path" "$hash"; then origin=default; fi
		case $path in
		/etc/*) [ "$(stat -Lc %s "$path")" -gt 1048576 ] || content=$(base64 -w 0 "$path") ;;
		esac
		printf 'file %s,%s,%s,%s,%s\n' "$(printf %s "$path" | base64 -w 0)" "$hash" "$(stat -Lc %a:%U:%G "$path")" $origin "$content"
	done
}

# is_default PATH HASH: whether a file is as a package or a .tar.gz has installed it.
is_default() {
	case $1 in
	$config/holdfast.toml)
		cmp -s "$1" /usr/share/holdfast/holdfast.toml ||
			dpkg-query --show --showformat='${Conffiles}\n' holdfast 2>/dev/null | grep -qF "$1 $(md5sum <"$1" | cut -d ' ' -f 1)" ||
			rpm --query --dump holdfast 2>/dev/null | grep -q "^$1 .* $2 "
		;;
	$config/nats.conf) [ "$(cat "$1")" = "# Accounts, users and TLS for clients, in nats-server's syntax." ] ;;
	/etc/systemd/system/*) cmp -s "$1" "/usr/local/share/doc/holdfast/systemd/${1##*/}" ;; # the manual has a copy
	*) false ;;
	esac
}

# service MONITOR...: prints the state of the unit, and the status from the first monitor that responds.
service() {
	systemctl show --property=MainPID,ActiveState,SubState,Job holdfast | tr = ' '
	installed=$(program)
	[ -n "$installed" ] || return 0
	for monitor; do
		status=$("$installed" status --json --monitor "$monitor" 2>/dev/null) || continue
		printf 'status %s\n' "$(printf %s "$status" | tr -d '\n')"
		break
	done
}

# received HASH SIZE: prints how many bytes of a bundle are here. It deletes all other bundles, and this one if it is corrupt.
received() {
	has gzip || fail "it lacks the program gzip; install it"
	[ -d $bundles ] || mkdir -m 700 $bundles
	for other in $bundles/*; do [ $other = $bundles/$1 ] || rm -f $other; done
	touch $bundles/$1
	[ "$(stat -c %s $bundles/$1)" -lt $2 ] || is_whole $1 || : >$bundles/$1
	echo "size $(stat -c %s $bundles/$1)"
}
is_whole() { [ "$(hash_of $bundles/$1)" = $1 ]; }
verify() { is_whole $1 || { rm -f $bundles/$1 && fail "the release has arrived with a wrong checksum, and was deleted"; }; }

# receive HASH SIZE: prints the size of a bundle, continues it with the input, and prints each new size. It writes at its
# own offset and does not append, so the step of a lost connection can only repeat the same bytes.
receive() {
	exec 5<>$bundles/$1
	size=$(cat <&5 | wc -c)
	while echo $size && [ $size -lt $2 ]; do
		report=$(dd bs=262144 count=1 2>&1 >&5) || fail "$report"
		case $report in 0+0*) fail "the upload has ended early" ;; esac
		size=$(stat -c %s $bundles/$1)
	done
	sync $bundles/$1
	verify $1
}

# offer HASH: serves a bundle on the site's network until the input ends. fetch HASH SIZE ADDRESS: copies it from there.
# Both run the installed program, because the new one has not been verified yet.
offer() {
	installed=$(installed_program)
	timeout 600 "$installed" bundle offer $1 $bundles/$1
}
fetch() {
	installed=$(installed_program)
	"$installed" bundle fetch "$@" >$bundles/fetched || { rm -f $bundles/fetched && exit 1; }
	mv -f $bundles/fetched $bundles/$1
	verify $1
}
installed_program() { program | grep . || fail "it has no holdfast yet"; }

# upload [HASH]: unpacks that bundle, and the input. They have the new files below files/, and perhaps a package.
upload() {
	rm -rf $uploads
	mkdir -m 700 $uploads
	use_uploads
	[ $# = 0 ] || unpack $1
	tar -C $uploads -xmf -
}

# unpack HASH: a bundle does not have a package's program a second time, so the check gets it from the package.
unpack() {
	verify $1
	gzip -dc $bundles/$1 | tar -C $uploads -xmf -
	mkdir -p $uploads/files
	[ ! -e $uploads/package.deb ] || dpkg-deb --fsys-tarfile $uploads/package.deb | tar -C $uploads/files -xmf - ./usr/bin/holdfast
	[ ! -e $uploads/package.rpm ] || rpm2archive - <$uploads/package.rpm | gzip -dcf | tar -C $uploads/files -xmf - ./usr/bin/holdfast
}

# check PATH...: checks the configuration as it will be, without these paths.
check() {
	stage "$@"
	run_staged check
}

# forecast MONITOR PATH...: compares that configuration with the cluster.
forecast() {
	monitor=$1
	shift
	stage "$@"
	run_staged step forecast "$monitor"
}

# max_level: prints the highest cluster level of the program that the machine will have.
max_level() {
	stage
	run_staged step max-level
}

# harms PATH...: compares that configuration with the running node.
harms() {
	stage "$@"
	run_staged step harms
}

# outstanding MONITOR: compares the installed configuration with the cluster.
outstanding() { "$(program)" step forecast "$1"; }

# stage PATH...: puts together the program and the configuration that the machine will have, without these paths.
stage() {
	use_uploads
	rm -rf $uploads/config
	mkdir -p $uploads/config $uploads/files$config
	[ ! -d $config ] || cp -a $config/. $uploads/config
	(cd $uploads/files$config && find . -type f -exec sh -c 'cd "$0" && rm -f "$@"' $uploads/config {} +) # it may be a link
	cp -a $uploads/files$config/. $uploads/config
	for path; do rm -f "$uploads/config${path#$config}"; done
	checker=$(program) copy= made=
	trap 'rm -f $copy; [ -z "$made" ] || rmdir $config' EXIT
	# /var may forbid running programs, so a new program runs in the directory that it will have.
	for bin in /usr/bin /usr/local/bin; do
		[ -e $uploads/files$bin/holdfast ] || continue
		checker=$bin/.holdfast.deploy-check copy=$checker
		mkdir -p $bin
		cp -fp $uploads/files$bin/holdfast $checker
	done
	for credentials in /run/credentials/holdfast.service /etc/credstore; do [ ! -d $credentials ] || break; done
	if [ ! -d $config ]; then
		mkdir $config
		made=yes
	fi
}

# run_staged ARGUMENT...: runs that program. The new files hide the old ones from it alone, so that absolute paths work.
run_staged() {
	HOLDFAST_STAGED=yes CREDENTIALS_DIRECTORY=$credentials unshare --mount sh -c 'mount --bind "$0" "$1" && shift && exec "$@"' \
		$uploads/config $config "$checker" "$@" --config $config/holdfast.toml
}

# record TEXT: replaces the record. The node may read it, as it may read the files whose hashes it has. Its group does
# not exist before the first installation.
record() {
	(umask 077 && printf %s "$1" >$config/..deployed.deploy-new)
	if chgrp holdfast $config/..deployed.deploy-new 2>/dev/null; then chmod 640 $config/..deployed.deploy-new; fi
	sync $config/..deployed.deploy-new
	mv -f $config/..deployed.deploy-new $config/.deployed
	sync $config
}

# arm SCRIPT ARGUMENT...: installs rollback.sh, and has it keep the old files. A package replaces its files itself.
arm() {
	use_uploads
	mkdir -p $way_back
	printf %s "$1" >$way_back/rollback.new
	sync $way_back/rollback.new
	mv -f $way_back/rollback.new $way_back/rollback.sh
	sync $way_back $config /etc
	shift
	if [ -e $uploads/files/usr/bin/holdfast ] && [ -e /usr/bin/holdfast ]; then
		set -- "$@" /usr/bin/holdfast /usr/lib/systemd/system/holdfast*
	fi
	rollback arm "$@"
}
rollback() { [ ! -e $way_back/rollback.sh ] || sh $way_back/rollback.sh "$@"; }

# install_files [write|secure|remove PATH]...: installs the uploads. All files are on the disk before the first one
# takes its place, so a full disk changes nothing, and a key and its certificate change almost at once.
install_files() {
	use_uploads
	[ ! -e $uploads/package.deb ] || dpkg --force-confold --install $uploads/package.deb >&2
	[ ! -e $uploads/package.rpm ] || rpm --upgrade --force $uploads/package.rpm >&2
	id holdfast >/dev/null 2>&1 || systemd-sysusers $uploads/files/etc/sysusers.d/holdfast.conf
	each prepare "$@"
	each flush "$@"
	each replace "$@"
	each flush_directory "$@"
	systemctl daemon-reload
}

each() {
	phase=$1
	shift
	while [ $# -gt 0 ]; do
		$phase "$1" "$2" "${2%/*}/.${2##*/}.deploy-new"
		shift 2
	done
}
prepare() {
	[ "$1" != remove ] || return 0
	mkdir -p "${2%/*}"
	rm -f "$3"
	(umask 077 && cp "$uploads/files$2" "$3")
	if [ "$1" = secure ]; then
		chgrp holdfast "$3"
		chmod 640 "$3"
	else
		chmod "$(stat -c %a "$uploads/files$2")" "$3"
	fi
}
flush() { [ "$1" = remove ] || sync "$3"; }
replace() { if [ "$1" = remove ]; then rm -f "$2"; else mv -fT "$3" "$2"; fi; }
flush_directory() { sync "${2%/*}"; }

confirm() {
	rollback confirm
	rm -rf $bundles
}
settle() { rollback settle; }
enable_service() { systemctl --quiet enable holdfast; }
enable_backups() { systemctl --quiet enable --now holdfast-backup-dir.timer; }

# The first start needs all members, so it does not wait.
start() {
	note_start
	systemctl reset-failed holdfast 2>/dev/null || true
	systemctl restart --no-block holdfast
}
restart() {
	note_start
	systemctl restart holdfast
}
# note_start: tells the way back that the node may use the new directory of its store from now on.
note_start() { [ ! -e $way_back/store ] || { touch $way_back/moving && sync $way_back; }; }
# A node that cannot catch up stays in its start, and systemd lets a reload wait for the end of that.
# The plan has named the consequences of the files already, and the operator has accepted them.
reload() {
	"$(program)" step allow --config $config/holdfast.toml >/dev/null 2>&1 || true # the reload reports a wrong file
	case $(systemctl show --property=ActiveState --value holdfast) in
	activating) systemctl kill --kill-who=main --signal=HUP holdfast ;;
	*) systemctl reload holdfast ;;
	esac
}

# journal: prints the end of the node's log. If the machine has taken a change back by itself, that is the log before.
# It leaves out the stacks and the registers of a crash, which follow its cause in thousands of lines.
journal() {
	{ cat $run/journal 2>/dev/null || journalctl --unit=holdfast --lines=10000 --output=cat --no-pager; } |
		grep -avE -e '^-*$' -e '^(goroutine [0-9]|created by |runtime stack:|PC=0x|\.\.\.)' -e '^[^ ]+\(.*\)$' \
			-e '^[[:space:]]*[^ ]+\.(go|s):[0-9]+( |$)' -e '^[a-z0-9]+ +0x[0-9a-f]+$' | tail -n 40
}
