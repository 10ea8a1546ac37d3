package servers

import "strconv"

// UnderMemoryLimit returns the words of a command that runs a program with stand-ins for the files of its control group. A node
// reads its limit there, but the kernel does not enforce it. The command needs the right to a mount namespace.
func UnderMemoryLimit(limitBytes int64, program ...string) []string {
	const script = `mount -t tmpfs none /sys/fs/cgroup
mkdir /sys/fs/cgroup/memory
echo "$0" >/sys/fs/cgroup/memory.max
echo "$0" >/sys/fs/cgroup/memory/memory.limit_in_bytes
exec setpriv --pdeathsig KILL "$@"`
	return append([]string{"unshare", "-r", "-m", "sh", "-ec", script, strconv.FormatInt(limitBytes, 10)}, program...)
}
