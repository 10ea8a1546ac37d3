package remote

import (
	"os/exec"
	"strings"
	"testing"
)

func TestTheJournalKeepsTheCauseOfACrashAndDropsItsStacks(t *testing.T) {
	const (
		cause = "level=INFO msg=serving (again)\nholdfast.service: Watchdog timeout (limit 30s)!\nSIGABRT: abort\n"
		stack = `
goroutine 7 gp=0xc000007c00 m=nil [select]:
holdfast/node.(*Node).run(0xc0001, {0x1d2, 0x3})
	holdfast/node/node.go:120 +0x85 fp=0xc0 sp=0xc1 pc=0x47
runtime.goexit({})
runtime/asm_amd64.s:1700 +0x1
...12 frames elided...
created by holdfast/node.Start in goroutine 1
	holdfast/node/node.go:99
`
		registers = "\n-----\n\nr11    0x286\nrflags 0x286\ngs     0x0\n"
		end       = "holdfast.service: Failed with result 'watchdog'.\n"
	)
	script := strings.ReplaceAll(machineScript, "/run/", t.TempDir()+"/") + "\njournalctl() { cat; }\njournal\n"
	cmd := exec.CommandContext(t.Context(), "sh", "-c", script)
	cmd.Stdin = strings.NewReader(cause + "PC=0x496de1 m=0 sigcode=0\n" + strings.Repeat(stack, 100) + registers + end)
	if got, err := cmd.CombinedOutput(); err != nil || string(got) != cause+end {
		t.Errorf("got %v:\n%s", err, got)
	}
}
