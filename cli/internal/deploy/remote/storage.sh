# The steps of `holdfast deploy` that concern a member's store. This file continues machine.sh.

# While the gate exists, the node starts only with the permit. A boot takes the permit away, as it does a RAM disk.
gate=/etc/systemd/system/holdfast.service.d/restore.conf
permit=/run/holdfast-restored

# contents STORE ARCHIVE: prints a plan.Contents.
contents() { "$(program)" step contents "$1" "$2"; }

# state_of STORE: prints the plan.StoreState of a directory with files. A reinstalled machine may have a store, but no program.
state_of() {
	if ! grep -qs '^current "true"$' "$1/current"; then
		echo other
	elif ! grep -q '^lineage "0/0*"$' "$1/current"; then
		echo data
	elif grep -q '^replaced "0/0*"$' "$1/current"; then
		echo blank
	else
		echo other
	fi
}

# places DIRECTORY...: prints a forecast.Place for each.
places() {
	stage
	run_staged step places "$@"
}

# bases ARCHIVE: prints a comment for the gate with each base of an archive. An object's name is never used again.
bases() {
	[ ! -d "$1" ] || find "$1/" -maxdepth 3 \( -name 'base-*' -o -name 'start-*' \) | sed 's/^/# base /'
}

# is_listed ARCHIVE: whether the gate has the bases that this archive had before the restore.
is_listed() { grep -qsxF "# archive $1" $gate; }

# storage STORE ARCHIVE: prints the rest of a plan.Storage, and whether the store has any file.
storage() {
	if ls -A "$1" 2>/dev/null | grep -qvx -e lost+found -e jwt; then echo "files yes"; fi
	if [ -d "$1" ] && [ "$(stat -c %d "$1/.")" != "$(stat -c %d "$1/..")" ]; then echo "mount $(stat -f -c %T "$1/.")"; fi
	if [ -n "$(bases "$2")" ]; then echo "archived yes"; fi
	[ -e $gate ] || return 0
	echo "restoring yes"
	if is_listed "$2" && bases "$2" | grep -qvxFf $gate; then echo "archived-since yes"; fi
}

# stop_empty: stops a node without data, and takes its permit away.
stop_empty() {
	rm -f $permit
	systemctl stop holdfast 2>/dev/null || [ "$(systemctl show --property=MainPID --value holdfast)" = 0 ] || fail "its node does not stop"
}

# close_gate ARCHIVE MOUNT...: keeps the node from starting without the permit. The gate lists the old bases of the
# archive, because the machine's clock may be wrong.
close_gate() {
	archive=$1
	shift
	if ! is_listed "$archive"; then
		for mount; do start_mount "$mount" || true; done # the node starts without the archive's disk too
		mkdir -p ${gate%/*}
		cat >$gate.new <<-END
			# Keeps the node from starting empty. Run holdfast deploy --restore again to finish the restore.
			# To give it up instead, delete this file on all members, and run holdfast deploy.
			[Unit]
			ConditionPathExists=$permit
			# archive $archive
		END
		bases "$archive" >>$gate.new
		sync $gate.new
		mv $gate.new $gate
		sync ${gate%/*} /etc/systemd/system
	fi
	systemctl daemon-reload
}

# restore SESSION STORE MOUNT...: makes the backup on the input the store. It first starts those of the mounts that
# exist, because the start of the service would put them over the store.
restore() {
	is_session "$1" || fail "it has rebooted, or another deployment has been there"
	store=$2
	shift 2
	for mount; do start_mount "$mount"; done </dev/null
	mkdir -p "$store"
	chown holdfast:holdfast "$store"
	chmod 700 "$store"
	CREDENTIALS_DIRECTORY=/etc/credstore "$(program)" restore --config $config/holdfast.toml --file -
}

start_mount() { [ "$(systemctl show --property=LoadState --value -- "$1")" != loaded ] || systemctl start -- "$1"; }

open_gate() { touch $permit; }

remove_gate() {
	rm -f $gate
	sync ${gate%/*}
	systemctl daemon-reload
	rm -f $permit
}

# found_empty: the command fails if the members have not waited. The caller sees in their status whether they serve.
found_empty() { "$(program)" found --empty --yes --config $config/holdfast.toml || true; }
