package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"time"

	"holdfast/test/servers"
)

// cost is what a process needs for some work.
type cost struct {
	elapsed, processor time.Duration
	peakBytes          int64 // of memory, without mapped files
}

func (t *turn) addCost(c cost, of string) {
	t.add("time"+of, seconds, c.elapsed.Seconds())
	t.add("processor time"+of, seconds, c.processor.Seconds())
	t.add("peak memory"+of, megabytes, float64(c.peakBytes))
}

// watchMemory samples a process until peak is called. The kernel's own peak would count mapped files.
func watchMemory(pid int) (peak func() int64) {
	ctx, cancel := context.WithCancel(context.Background())
	result := make(chan int64)
	go func() {
		var most int64
		for more := true; more; more = servers.Wait(ctx, sampleTime) {
			var kib int64
			_, _ = fmt.Sscan(field(fmt.Sprintf("/proc/%d/status", pid), "RssAnon"), &kib) // the process may have ended
			most = max(most, kib<<10)
		}
		result <- most
	}()
	return func() int64 {
		cancel()
		return <-result
	}
}

func runMeasured(ctx context.Context, program string, arguments ...string) (cost, error) {
	var out bytes.Buffer
	command, began := exec.CommandContext(ctx, program, arguments...), time.Now()
	command.Stdout, command.Stderr = &out, &out
	if err := command.Start(); err != nil {
		return cost{}, err
	}
	peak := watchMemory(command.Process.Pid)
	err := command.Wait()
	elapsed, peakBytes := time.Since(began), peak()
	if err != nil {
		return cost{}, fmt.Errorf("%s: %w\n%s", command, err, &out)
	}
	return cost{elapsed, command.ProcessState.UserTime() + command.ProcessState.SystemTime(), peakBytes}, nil
}

// restore replaces the node's store from a directory, which it then removes. The start counts too, because only the
// node applies the entries behind a base.
func (a *archiving) restore(flag, name string) func(context.Context) error {
	return func(ctx context.Context) error {
		from := a.node.Path(name)
		if err := errors.Join(os.RemoveAll(a.node.Store), eachFile(from, evict)); err != nil {
			return err
		}
		command, err := runMeasured(ctx, a.program, "restore", flag, from, "--config", a.node.Path(servers.ConfigFile))
		if err != nil {
			return err
		}
		began := time.Now()
		if err := a.launch(""); err != nil {
			return err
		}
		peak := watchMemory(a.node.Process.PID())
		err = a.awaitMessages(ctx)
		used, usageErr := usageOf(a.node)
		start := cost{used.at.Sub(began), used.processor, peak()}
		if err := errors.Join(err, usageErr); err != nil {
			return err
		}
		a.addCost(command, " of the command")
		a.addCost(start, " until the node serves")
		return os.RemoveAll(from)
	}
}

func (a *archiving) backUp(ctx context.Context) error {
	return a.measure("", func(ctx context.Context) error {
		_, err := runMeasured(ctx, a.program, "backup", "--monitor", a.node.Address(servers.MonitorPort), "--dir", a.node.Path("backups"))
		return err
	})(ctx)
}
