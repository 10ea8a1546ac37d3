package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"holdfast/test/servers"
	"holdfast/test/slowdisk"
	"holdfast/test/slowline"
)

const timeout = time.Minute

// turn is one load on one kind of server.
type turn struct {
	options
	load      load
	ctx       context.Context
	fail      context.CancelCauseFunc
	folder    string
	place     *servers.Place
	processes []*servers.Process
	addresses []string        // for MQTT; the first is the leader's
	nodes     []*servers.Node // in the same order; none for Mosquitto
	line      *slowline.Line  // of the bridge, if the load has one
	farSide   net.Listener

	mu      sync.Mutex
	clients []*client
}

type starter func(*turn) error

func takeTurn(ctx context.Context, o options, l load, start starter) (m measurement, err error) {
	t := &turn{options: o, load: l, place: servers.Here()}
	ctx, cancel := context.WithTimeout(ctx, 2*timeout+wearFactor*o.length+l.extraTime+time.Duration(l.bridge.messages/o.scale)*time.Millisecond)
	defer cancel()
	t.ctx, t.fail = context.WithCancelCause(ctx)
	if err := allowFiles(l.sessions / o.scale); err != nil {
		return m, err
	}
	t.folder, err = os.MkdirTemp(o.dir, "turn-")
	if err != nil {
		return m, err
	}
	defer os.RemoveAll(t.folder)
	if l.syncTime > 0 {
		slow, err := slowdisk.New(l.syncTime)
		if err != nil {
			return m, err
		}
		defer slow.Close()
		t.place = slow.Place
	}
	defer t.close()
	if l.bridge.messages > 0 {
		closeLine, err := t.openLine()
		if err != nil {
			return m, err
		}
		context.AfterFunc(t.ctx, closeLine)
	}
	if err := start(t); err != nil {
		return m, err
	}
	context.AfterFunc(t.ctx, t.closeClients)
	m, err = l.run(t)
	return m, cmp.Or(context.Cause(t.ctx), err)
}

func (t *turn) close() {
	t.fail(nil)
	for _, p := range t.processes {
		p.Kill()
	}
	t.closeClients()
}

func (t *turn) closeClients() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, c := range t.clients {
		c.conn.Close()
	}
}

var errTooFewFiles = errors.New("not run: raise `ulimit -Hn`")

// allowFiles lets this process, and the servers that it starts, have so many connections.
func allowFiles(connections int) error {
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &limit); err != nil {
		return err
	}
	limit.Max = max(limit.Max, uint64(connections+1024))
	limit.Cur = limit.Max
	if unix.Setrlimit(unix.RLIMIT_NOFILE, &limit) != nil {
		return errTooFewFiles
	}
	return nil
}

func startHoldfast(t *turn) error {
	c := &servers.Cluster{Name: "bench", Folder: t.folder, Settings: t.load.settings}
	if t.line != nil {
		c.Tables = fmt.Sprintf(holdfastBridge, t.line.Address())
	}
	addresses := map[string]string{}
	target := &servers.Target{Configure: func(c *servers.Cluster, m *servers.Member) (arguments []string, err error) {
		addresses[m.Name], err = servers.FreeAddress()
		if err != nil {
			return nil, err
		}
		m.Include = fmt.Sprintf("mqtt { listen: %q }", addresses[m.Name])
		return c.Configure(m)
	}}
	nodes, err := c.OnLoopback(target, t.binary, max(t.load.nodes, 1))
	if err != nil {
		return err
	}
	for _, n := range nodes {
		if err := n.StartAt(t.place); err != nil {
			return err
		}
		t.processes = append(t.processes, n.Process)
	}
	if err := c.WaitWhole(t.ctx, timeout); err != nil {
		return err
	}
	status, err := nodes[0].Status()
	for _, leads := range []bool{true, false} {
		for _, n := range nodes {
			if (n.Name == status.Leader) == leads {
				t.nodes, t.addresses = append(t.nodes, n), append(t.addresses, addresses[n.Name])
			}
		}
	}
	return cmp.Or(err, t.awaitPorts())
}

// mosquittoProgram finds Mosquitto, which is not on the path of an ordinary user.
func mosquittoProgram() (string, error) {
	for _, name := range []string{"mosquitto", "/usr/sbin/mosquitto"} {
		if program, err := exec.LookPath(name); err == nil {
			return program, nil
		}
	}
	return "", errors.New("mosquitto is not installed; run `make tools` as root")
}

func startMosquitto(t *turn) error {
	program, err := mosquittoProgram()
	if err != nil {
		return err
	}
	address, err := servers.FreeAddress()
	if err != nil {
		return err
	}
	me, err := user.Current()
	if err != nil {
		return err
	}
	host, port, _ := net.SplitHostPort(address)
	settings := []string{
		"user " + me.Username, "listener " + port + " " + host, "allow_anonymous true", "set_tcp_nodelay true", "log_type error",
		"persistence true", "persistence_location " + t.folder + "/",
		// Holdfast's defaults. With its own, Mosquitto would drop messages and wait for more acks.
		"max_inflight_messages 1024", "max_queued_messages 100000",
	}
	if t.load.savesEachChange {
		settings = append(settings, "autosave_on_changes true", "autosave_interval 1")
	}
	if t.line != nil {
		settings = append(settings, fmt.Sprintf(mosquittoBridge, t.line.Address()))
	}
	file := filepath.Join(t.folder, "mosquitto.conf")
	if err := os.WriteFile(file, []byte(strings.Join(settings, "\n")+"\n"), 0o600); err != nil {
		return err
	}
	process, err := t.place.Start(t.folder, filepath.Join(t.folder, "log"), program, "-c", file)
	if err != nil {
		return err
	}
	t.processes, t.addresses = []*servers.Process{process}, []string{address}
	return t.awaitPorts()
}

func (t *turn) awaitPorts() error {
	for _, address := range t.addresses {
		err := servers.Await(t.ctx, timeout, 10*time.Millisecond, func() error {
			_, err := t.connect(address, "probe", false)
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// address spreads the clients over the nodes.
func (t *turn) address(client int) string { return t.addresses[client%len(t.addresses)] }

// stopwatch starts a measurement of a rate, which the result ends.
func (t *turn) stopwatch() func(count int) measurement {
	began, before := time.Now(), t.processorTime()
	return func(count int) measurement {
		used := t.processorTime() - before
		return measurement{figure: float64(count) / time.Since(began).Seconds(), micros: used.Seconds() * 1e6 / float64(count)}
	}
}

func (t *turn) processorTime() (sum time.Duration) {
	for _, p := range t.processes {
		sum += processorTimeOf(p)
	}
	return sum
}

func processorTimeOf(p *servers.Process) time.Duration {
	var used unix.Timespec
	_ = unix.ClockGettime(int32(^p.PID()<<3|2), &used) // the clock that clock_getcpuclockid(3) returns
	return time.Duration(used.Nano())
}

func (t *turn) residentBytes() (int, error) {
	statm, err := os.ReadFile(fmt.Sprintf("/proc/%d/statm", t.processes[0].PID()))
	if err != nil {
		return 0, err
	}
	var size, resident int
	_, err = fmt.Sscan(string(statm), &size, &resident)
	return resident * os.Getpagesize(), err
}

// profile begins a processor profile of Holdfast's leader, if the option asks for one. The result waits for its end.
func (t *turn) profile() (wait func()) {
	var saving sync.WaitGroup
	if t.profiles != "" && len(t.nodes) > 0 {
		saving.Go(func() {
			url := t.nodes[0].MonitorURL(fmt.Sprintf("/debug/pprof/profile?seconds=%d", max(1, int(t.length.Seconds()))))
			_, body, err := servers.Fetch(url, timeout)
			if err == nil {
				err = os.WriteFile(filepath.Join(t.profiles, "mqtt-"+t.load.name+".pprof"), body, 0o644)
			}
			if err != nil {
				t.fail(err)
			}
		})
	}
	return saving.Wait
}
