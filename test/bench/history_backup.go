package main

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/test/internal/benchmark"
	"holdfast/test/internal/benchmark/must"
	"holdfast/test/servers"
)

// backUpAfter publishes a burst, and records the bytes that a backup then adds.
func (h *history) backUpAfter(b burst) func() {
	return func() {
		leader := h.stream(h.config)
		h.publish(leader, b)
		backUp := h.backUpStream
		if h.isHoldfast() {
			backUp = h.backUpCluster
		}
		h.add("", benchmark.Mebibytes, float64(backUp(leader)))
	}
}

// backUpCluster runs `holdfast backup --dir`, or writes another file if the binary has no such flag.
func (h *history) backUpCluster(n *servers.Node) (added int64) {
	dir := filepath.Join(h.cluster.Folder, "backups")
	must.Do(os.MkdirAll(dir, 0o700))
	output := "--dir=" + dir
	if help := must.Get(exec.CommandContext(h.Ctx, n.Program, "backup", "--help").CombinedOutput()); !bytes.Contains(help, []byte("--dir")) {
		output = "--file=" + filepath.Join(dir, fmt.Sprint(h.messages))
	}
	eachFile(dir, func(_ string, size int64) { added -= size })
	h.command(n.Program, "backup", "--plain", "--monitor", n.Address(servers.MonitorPort), output)
	eachFile(dir, func(_ string, size int64) { added += size })
	return added
}

// backUpStream receives a snapshot of the stream, as `nats backup stream` does.
func (h *history) backUpStream(n *servers.Node) (received int64) {
	nc := h.connect(n).Conn()
	chunks := must.Get(nc.SubscribeSync(nc.NewInbox()))
	request := fmt.Appendf(nil, `{"deliver_subject":%q}`, chunks.Subject)
	must.Do(refusal(must.Get(nc.Request(fmt.Sprintf(server.JSApiStreamSnapshotT, historyStream), request, startTime))))
	for {
		m := must.Get(chunks.NextMsg(startTime))
		if len(m.Data) == 0 {
			if status := m.Header.Get("Status"); status != "" && status != "204" {
				must.Fail("the snapshot ended with status %s", status)
			}
			return received
		}
		if received += int64(len(m.Data)); m.Reply != "" {
			must.Do(m.Respond(nil))
		}
	}
}
