package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/test/servers"
)

// backUpAfter publishes a burst, and records the bytes that a backup then adds.
func (h *history) backUpAfter(b burst) func(context.Context) error {
	return func(ctx context.Context) error {
		leader, err := h.stream(ctx, h.config)
		if err == nil {
			err = h.publish(ctx, leader, b)
		}
		if err != nil {
			return err
		}
		backUp := h.backUpStream
		if h.isHoldfast() {
			backUp = h.backUpCluster
		}
		added, err := backUp(ctx, leader)
		if err == nil {
			h.add("", mebibytes, float64(added))
		}
		return err
	}
}

// backUpCluster runs `holdfast backup --dir`, or writes another file if the binary has no such flag.
func (h *history) backUpCluster(ctx context.Context, n *node) (added int64, err error) {
	dir := filepath.Join(h.cluster.Folder, "backups")
	count := func(sign int64) error {
		return eachFile(dir, func(_ string, size int64) error {
			added += sign * size
			return nil
		})
	}
	help, err := exec.CommandContext(ctx, h.program, "backup", "--help").CombinedOutput()
	if err := errors.Join(err, os.MkdirAll(dir, 0o700), count(-1)); err != nil {
		return 0, err
	}
	output := "--dir=" + dir
	if !bytes.Contains(help, []byte("--dir")) {
		output = "--file=" + filepath.Join(dir, fmt.Sprint(h.messages))
	}
	if out, err := exec.CommandContext(ctx, h.program, "backup", "--plain", "--monitor", n.Address(servers.MonitorPort), output).CombinedOutput(); err != nil {
		return 0, fmt.Errorf("holdfast backup: %w\n%s", err, out)
	}
	err = count(1)
	return added, err
}

// backUpStream receives a snapshot of the stream, as `nats backup stream` does.
func (h *history) backUpStream(_ context.Context, n *node) (received int64, err error) {
	js, err := h.connect(n)
	if err != nil {
		return 0, err
	}
	nc := js.Conn()
	chunks, err := nc.SubscribeSync(nc.NewInbox())
	if err != nil {
		return 0, err
	}
	m, err := nc.Request(fmt.Sprintf(server.JSApiStreamSnapshotT, historyStream), fmt.Appendf(nil, `{"deliver_subject":%q}`, chunks.Subject), startTime)
	if err != nil {
		return 0, err
	}
	var response server.ApiResponse
	if err = json.Unmarshal(m.Data, &response); err == nil {
		err = response.ToError()
	}
	for err == nil {
		if m, err = chunks.NextMsg(startTime); err != nil {
			break
		}
		if len(m.Data) == 0 {
			if status := m.Header.Get("Status"); status != "" && status != "204" {
				err = fmt.Errorf("the snapshot ended with status %s", status)
			}
			break
		}
		if received += int64(len(m.Data)); m.Reply != "" {
			err = m.Respond(nil)
		}
	}
	return received, err
}
