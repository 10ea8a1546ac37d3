# machines.sh FOLDER NAME...: machines that share a folder and a network, which reaches nobody else,
# each with a systemd of its own and /usr of this machine, to read. It ends when machine.sh has
# ended on all of them, or failed on one. Without FOLDER: whether this machine can do that.
set -eu

if [ $$ != 1 ]; then
	status=0
	# When the first process in there ends, the kernel ends all others.
	setpriv --pdeathsig KILL unshare --net --mount-proc --pid --kill-child bash "$0" "holdfast-$$" "$@" || status=$?
	find /sys/fs/cgroup -depth -type d -path "*/holdfast-$$-*" -exec rmdir {} +
	exit $status
fi
groups=$1
folder=${2-}
# Where the host has no systemd-nspawn, `make tools` has unpacked one.
tools=$(realpath "$(dirname "$0")/../..")/.tools
PATH=$PATH:$tools/bin
local_files=(--tmpfs=/usr/local:mode=755)

# machine NAME [OPTION...] PROGRAM [ARGUMENT...]: PROGRAM is its first process.
machine() {
	for hierarchy in /sys/fs/cgroup /sys/fs/cgroup/systemd /sys/fs/cgroup/unified; do # version 2, or 1
		[ -e $hierarchy/cgroup.procs ] || continue
		mkdir "$hierarchy/$groups-$1"
		echo 0 >"$hierarchy/$groups-$1/cgroup.procs" # this process
	done
	exec systemd-nspawn --quiet --register=no --keep-unit --console=pipe --machine="$1" \
		--directory=/ --volatile=yes "${local_files[@]}" --network-bridge=switch "${@:2}"
}

# systemd-nspawn leaves locks and directories below /run/systemd. This mount is private.
if [ -d /run/systemd ]; then mount -t tmpfs tmpfs /run/systemd; else mount -t tmpfs tmpfs /run; fi
ip link add switch type bridge
ip link set switch up
if [ -z "$folder" ]; then
	machine n1 /usr/bin/true
fi
mounts=(--bind="$folder:/shared" --bind-ro="$folder/machine.service:/etc/systemd/system/machine.service")
[ ! -d "$tools/ssh" ] || mounts+=(--bind-ro="$tools/ssh:/ssh")
[ ! -d "$tools/mosquitto" ] || mounts+=(--bind-ro="$tools/mosquitto:/mosquitto")
boot() { machine "$@" "${mounts[@]}" /usr/lib/systemd/systemd --unit=machine.service; }

# The machine "lasting" keeps its files in the folder, and boots again if its script leaves the file "reboot" there.
boot_repeatedly() {
	mkdir -p "$folder"/root/{etc,var,home,usr/local}
	for dir in etc var home usr/local; do mounts+=(--bind="$folder/root/$dir:/$dir"); done
	local_files=()
	for ((count = 1; ; count++)); do
		(boot "boot$count" --hostname=lasting)
		[ -e "$folder/reboot" ] || break
		rm "$folder/reboot"
	done
}
for name in "${@:3}"; do
	if [ "$name" = lasting ]; then boot_repeatedly & else boot "$name" & fi
done
for name in "${@:3}"; do
	wait -n || { tail -n +1 "$folder"/*.log; exit 1; }
done
