package main

import (
	"bytes"
	"context"
	"os"
	"os/exec"
	"time"

	"holdfast/test/internal/benchmark"
	"holdfast/test/internal/benchmark/must"
	"holdfast/test/servers"
)

// cost is what a process needs for some work.
type cost struct {
	elapsed, processor time.Duration
	peakBytes          int64 // of memory, without mapped files
}

func (t *turn) addCost(c cost, of string) {
	t.add("time"+of, benchmark.Seconds, c.elapsed.Seconds())
	t.add("processor time"+of, benchmark.Seconds, c.processor.Seconds())
	t.add("peak memory"+of, megabytes, float64(c.peakBytes))
}

// watchMemory samples a process until peak is called. The kernel's own peak would count mapped files.
func (t *turn) watchMemory(pid int) (peak func() int64) {
	var most int64
	stop := t.Background(func(ctx context.Context) {
		for more := true; more; more = servers.Wait(ctx, sampleTime) {
			now, _ := benchmark.ProcBytes(pid, "status", "RssAnon") // the process may have ended
			most = max(most, now)
		}
	})
	return func() int64 {
		stop()
		return most
	}
}

// command runs a program to its end.
func (t *turn) command(program string, arguments ...string) cost {
	var out bytes.Buffer
	command, began := exec.CommandContext(t.Ctx, program, arguments...), time.Now()
	command.Stdout, command.Stderr = &out, &out
	must.Do(command.Start())
	peak := t.watchMemory(command.Process.Pid)
	if err := command.Wait(); err != nil {
		must.Fail("%s: %w\n%s", command, err, &out)
	}
	return cost{time.Since(began), command.ProcessState.UserTime() + command.ProcessState.SystemTime(), peak()}
}

// restore replaces the node's store from a directory, which it then removes. The start counts too, because only the
// node applies the entries behind a base.
func (a *archiving) restore(flag, name string) func() {
	return func() {
		from := a.node.Path(name)
		must.Do(os.RemoveAll(a.node.Store))
		eachFile(from, evict)
		command := a.command(a.node.Program, "restore", flag, from, "--config", a.node.Path(servers.ConfigFile))
		began := time.Now()
		a.launch("")
		peak := a.watchMemory(a.node.Process.PID())
		a.awaitMessages()
		start := cost{time.Since(began), benchmark.ProcessorTime(a.node), peak()}
		a.addCost(command, " of the command")
		a.addCost(start, " until the node serves")
		must.Do(os.RemoveAll(from))
	}
}

func (a *archiving) backUp() {
	a.command(a.node.Program, "backup", "--monitor", a.node.Address(servers.MonitorPort), "--dir", a.node.Path("backups"))
}
