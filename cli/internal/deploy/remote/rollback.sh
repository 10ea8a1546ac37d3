# The way back from a change that `holdfast deploy` has not confirmed. It stays on the machine, runs as root in any
# POSIX shell, and needs neither a connection nor the new program.
#
# Each file of the change has its old version beside it, as a hard link, so going back needs no free space. The name of
# the file state.* is the state, and its content names the trial. One rename changes the state:
#
#   pending ──> confirmed
#      ├──────> back ──> undone
#      └──────────┴────> kept     the data has moved, or the old files can no longer open the store
#
# Every function may be cut off at any line, and then be run again.
set -eu
umask 022
cd /
export LC_ALL=C PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
home=/etc/holdfast/.rollback
run=/run/holdfast-deploy # a reboot empties it
unit=holdfast-rollback.service
units=/etc/systemd/system
store_refused=78 # the node's exit code
start_seconds=300 # the longest wait for a start, so that the lock is released

fail() { printf '%s\n' "$1" >&2 && exit 1; }
exists() { [ -e "$1" ] || [ -L "$1" ]; }
property() { systemctl show --property="$1" --value holdfast; }
lock() { mkdir -p $run && exec 6>$run/rollback.lock && flock 6; }

is() { [ -e $home/state.$1 ]; }
is_open() { is pending || is back; }
become() { mv -f $home/state.* $home/state.$1 && sync $home; }

# each LIST FUNCTION [SIDE]: calls the function for each path of a list, with the name of its version of that side.
each() {
	[ -e "$1" ] || return 0
	while read -r line; do
		path=$(printf %s "$line" | base64 -d)
		$2 "$path" "${path%/*}/.${path##*/}.deploy-${3-}"
	done <"$1"
}

# duplicate FROM TO: afterwards TO exists only if FROM does.
duplicate() {
	rm -f "$2"
	exists "$1" || return 0
	if ! ln "$1" "$2" 2>/dev/null; then
		cp -Pp "$1" "$2"
		sync "$2"
	fi
}
restore() {
	if ! exists "$2"; then
		rm -f "$1"
	elif [ ! "$2" -ef "$1" ]; then
		duplicate "$2" "${2%-*}-new"
		mv -fT "${2%-*}-new" "$1"
	fi
}
forget() { rm -f "${2}old" "${2}tried" "${2}new"; }
flush_directory() {
	[ "${1%/*}" = "$flushed" ] || [ ! -d "${1%/*}" ] || sync "${1%/*}"
	flushed=${1%/*}
}
flush() { flushed= && each "$1" flush_directory; }

switch_to() {
	each $home/paths restore $1
	flush $home/paths
	systemctl daemon-reload
}

# has_moved: whether the node may have used the new directory of its store. The old store is then outdated, and must not
# return. After a boot an empty directory shows nothing, because it may be a RAM disk, or not be mounted yet. The new
# archive of a RAM disk then counts as its store.
has_moved() {
	if [ -e $home/archive ] && [ ! -e $run/started ]; then
		if find "$(cat $home/archive)/" -maxdepth 3 \( -name 'base-*' -o -name 'start-*' \) 2>/dev/null | grep -q .; then return 0; fi
	fi
	[ -e $home/store ] || return 1
	if [ -e $home/moving ] && [ ! -e $run/started ]; then return 0; fi
	ls -A "$(cat $home/store)" 2>/dev/null | grep -qvx -e lost+found -e jwt
}

# arm TRIAL SECONDS TURN MONITOR STORE ARCHIVE MOUNTS PATH...: keeps the old versions of the paths. The machine goes
# back to them after SECONDS without a deployment, and restarts its node TURN seconds later. A pending trial keeps its
# old versions. STORE and ARCHIVE are the new directories for has_moved, or empty. MOUNTS are the units of the archive.
arm() {
	lock
	trial=$1
	echo "$2" >$run/timeout
	echo "$3" >$run/turn
	rm -f $run/journal
	shift 3
	if ! is pending; then
		! is back || become undone
		clean
		rm -f $home/state.*
		echo "$1" >$run/monitor
	fi
	remember store "$2"
	remember archive "$3"
	mounts=$4
	shift 4
	[ -e $run/started ] || property ExecMainStartTimestampMonotonic >$run/started

	touch $home/paths
	for path; do
		line=$(printf %s "$path" | base64 -w 0)
		grep -qxF "$line" $home/paths || echo "$line"
	done >$run/added
	each $run/added duplicate old
	flush $run/added
	cat $home/paths $run/added >$home/next
	put $home/paths

	# At boot the old files return before the node starts.
	cat >$home/next <<-END
		[Unit]
		Description=Holdfast: take back a deployment that is not confirmed
		ConditionPathExists=$home/rollback.sh
		Before=holdfast.service
		After=$mounts
		[Service]
		ExecStartPre=/bin/sh $home/rollback.sh boot
		ExecStart=/bin/sh $home/rollback.sh watch
		Restart=on-failure
		RestartSec=10
		[Install]
		WantedBy=multi-user.target
	END
	put $units/$unit
	systemctl --quiet enable $unit
	sync $units/multi-user.target.wants $units

	echo "$trial" >$home/next
	put $home/state.pending
	systemctl restart $unit
}

remember() {
	[ -n "$2" ] || return 0
	printf %s "$2" >$home/next
	put $home/$1
}
put() {
	sync $home/next
	mv -f $home/next "$1"
	sync "${1%/*}"
}

confirm() {
	lock
	is pending || is confirmed || fail "it has taken the change back"
	is confirmed || become confirmed
	end
}

# take_back: returns to the old files and reloads the node. It prints "restart" if that is not enough, or "kept".
take_back() {
	lock
	is_open || return 0
	restore_files
	if is kept; then
		end
		echo kept
		return
	fi
	if [ "$(wc -l <$home/paths)" -gt 1 ]; then # the first path is the record, which needs no reload
		reload
		[ "$(property ExecMainStartTimestampMonotonic)" = "$(cat $run/started)" ] || echo restart >$run/due
	fi
	[ ! -e $run/due ] || echo restart
}

restore_files() {
	if has_moved; then
		keep
		return
	fi
	rm -f $home/moving
	if is pending; then
		each $home/paths duplicate tried
		flush $home/paths
		become back
	fi
	switch_to old
}

keep() {
	echo "keeping the new files" >&2
	is pending || switch_to tried
	become kept
}

# reload: waits for the outcome, because all nodes must accept the old secret before one of them restarts with it.
reload() {
	before=$(node reloads)
	[ -n "$before" ] || [ "$(property ActiveState)" = active ] || return 0
	holdfast step allow --config ${home%/*}/holdfast.toml >/dev/null 2>&1 || true # the way back needs no consent
	if [ "$(property ActiveState)" = activating ]; then # a reload would wait for the end of the start, which may never come
		HOLDFAST_STAGED=yes holdfast check --config ${home%/*}/holdfast.toml >&2 || return 0
		systemctl kill --kill-who=main --signal=HUP holdfast >&2 || return 0
	else
		# If the node has not even tried, the old files fail the check. Then a restart would not help either.
		systemctl reload holdfast >&2 || [ "$(node reloads)" != "$before" ] || return 0
	fi
	waited=0
	while [ -n "$before" ] && [ "$(node reloads)" = "$before" ] && [ $waited -lt 60 ]; do
		sleep 1
		waited=$((waited + 1))
	done
	if [ -z "$before" ] || [ "$(node reload-failed)" = true ]; then echo restart >$run/due; fi
}

# node QUESTION: prints the answer of a node that responds, or nothing.
node() { holdfast step "$1" "$(cat $run/monitor)" 2>/dev/null || true; }

# settle: ends the way back, with a restart if one is due. A node may have changed its store for good, with a new key
# or a finalized upgrade. It then gets the new files again, so that it is not stranded.
settle() {
	lock
	problem=
	if is back && has_moved; then # the node was starting with the new files when they were taken back
		keep
		problem="it keeps the new files, because its store has moved"
	elif is back; then
		if [ ! -e $run/due ] || timeout $start_seconds systemctl "$(cat $run/due)" holdfast; then
			become undone
		elif [ "$(property ExecMainStatus)" = $store_refused ]; then
			switch_to tried
			systemctl restart --no-block holdfast
			become kept
			problem="it keeps the new files, because the old ones can no longer open its store"
		elif [ "$(property SubState)" = start ]; then
			become undone
			problem="it has the old files, and its node is still starting with them"
		else
			become undone
			problem="it has the old files, but its node does not start with them"
		fi
	fi
	is pending || end
	[ -z "$problem" ] || fail "$problem"
}

clean() {
	each $home/paths forget
	rm -f $home/paths $home/store $home/archive $home/moving
}
end() {
	clean
	rm -f $run/started $run/due $units/$unit $units/multi-user.target.wants/$unit
	systemctl daemon-reload
}

# boot and watch are the commands of the unit.
boot() {
	[ ! -e $run/started ] || return 0
	lock
	is_open || return 0
	echo "the machine has booted before the deployment was confirmed; taking it back"
	restore_files
	is back || return 0
	if [ "$(property MainPID)" != 0 ]; then
		echo restart >$run/due
	elif systemctl --quiet is-enabled holdfast; then
		echo start >$run/due
	fi
}
watch() {
	if [ -e $run/started ] && is_open; then
		exec 9>/run/holdfast-deploy.lock
		count_down "$(cat $run/timeout)"
		rm -f $run/session
		echo "the deployment was not confirmed in time; taking it back"
		journalctl --unit=holdfast --lines=10000 --output=cat --no-pager >$run/journal || true # for the deployment's report
		due=$(take_back)
		if [ "$due" = restart ] && [ "$(property ActiveState)" = active ]; then await_turn "$(cat $run/turn)"; fi
	fi
	settle
}

# await_turn SECONDS: keeps the members from restarting together. They may have lost the deployment at different times,
# so it waits up to as long again while another member is down.
await_turn() {
	count_down "$1"
	extra=0
	while [ $extra -lt "$1" ] && [ "$(node member-down)" = true ]; do
		count_down 5
		extra=$((extra + 5))
	done
}

# count_down SECONDS: counts only while no deployment holds the machine, and returns with the machine's lock.
count_down() {
	echo "$1" >$run/left
	while is_open; do
		if flock -n 9; then
			left=$(cat $run/left)
			[ "$left" -gt 0 ] || return 0
			echo $((left - 1)) >$run/left
			flock -u 9
		fi
		sleep 1
	done
	exit 0
}

"$@"
