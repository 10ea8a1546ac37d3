package integration

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

func TestAnInterruptedUserAddLosesNoPassword(t *testing.T) {
	requireHoldfast(t)
	t.Parallel()
	const users = 200
	dir := filepath.Join(t.TempDir(), "site")
	must(t, exec.Command(program, "init", "--secure", "--dir", dir, "n1=127.0.0.1").Run())
	add := exec.Command(program, "user", "add", "--dir", dir, "--publish-topics", "readings/%u")
	for i := range users {
		add.Args = append(add.Args, fmt.Sprint("freezer", i))
	}
	output, input, err := os.Pipe()
	must(t, err)
	defer output.Close()
	_, err = unix.FcntlInt(input.Fd(), unix.F_SETPIPE_SZ, 4096) // the passwords do not fit, so the command waits halfway
	must(t, err)
	add.Stdout = input
	must(t, add.Start())
	must(t, input.Close())

	_, err = output.Read(make([]byte, 1))
	must(t, err)
	must(t, add.Process.Signal(syscall.SIGINT))
	printed, err := io.ReadAll(output)
	must(t, err)
	check(t, "the end of the command", fmt.Sprint(add.Wait()), "signal: interrupt")
	saved, err := filepath.Glob(filepath.Join(dir, "clients", "freezer*.password"))
	must(t, err)
	check(t, "printed passwords", strings.Count(string(printed), "\nfreezer"), users)
	check(t, "saved passwords", len(saved), users)
}
