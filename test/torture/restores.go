package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/servers"
)

// rehearsalOdds: one in so many of the moments under load gets a rehearsal.
const rehearsalOdds = 3

func (y *year) mayRehearse(ctx context.Context) error {
	n := y.anyNode()
	if y.random.IntN(rehearsalOdds) > 0 {
		return nil
	}
	return y.rehearse(ctx, n)
}

// rehearse restores a copy of a member's archive into a store of the member's size, if the member is Healthy. The store must
// have all entries that the status has shown as archived, and its ledger must be the beginning of the site's.
func (y *year) rehearse(ctx context.Context, n *node) (err error) {
	s, err := n.siteStatus()
	if err != nil || s.Verdict.State != "healthy" {
		return nil // nothing is promised
	}
	folder := filepath.Join(y.Folder, "rehearsal")
	archive, medium := filepath.Join(folder, "archive"), filepath.Join(folder, "disk")
	if err := errors.Join(os.RemoveAll(folder), os.MkdirAll(medium, 0o755), n.copyArchive(ctx, archive)); err != nil {
		return err
	}
	disk, err := newRAMDisk(medium)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, disk.unmount()) }()
	if y.inRAM {
		err = disk.resize(siteDiskMB << 20)
	}
	config := fmt.Appendf(nil, "store = %q\n", medium)
	if err := errors.Join(err, os.WriteFile(filepath.Join(folder, servers.ConfigFile), config, 0o600)); err != nil {
		return err
	}
	index, err := y.restoreArchive(ctx, folder, archive)
	if shown := s.Archives[0].Index; err == nil && index < shown {
		err = fmt.Errorf("the archive of %s restores %d entries, and its status shows %d", n.Name, index, shown)
	}
	if err == nil {
		err = y.beginsLedger(ctx, medium)
	}
	if err == nil {
		y.note("  a copy of the archive of %s restores %d entries", n.Name, index)
	}
	return failed(errWrongArchive, err)
}

// copyArchive halts the node meanwhile, so the copy has the files that a power failure would leave.
func (n *node) copyArchive(ctx context.Context, to string) error {
	process := n.current()
	if err := process.Signal(syscall.SIGSTOP); err != nil {
		return err
	}
	err := patiently(ctx, func() error { // a rename or a removal may still be in the kernel
		return errors.Join(os.RemoveAll(to), os.CopyFS(to, os.DirFS(n.archiveDir())))
	})
	return errors.Join(err, process.Signal(syscall.SIGCONT))
}

func (y *year) beginsLedger(ctx context.Context, store string) error {
	restored, err := y.ledgerIn(ctx, store)
	if err != nil {
		return err
	}
	var present []stored
	err = patiently(ctx, func() (err error) {
		present, err = contentsOf(ctx, y.admin, ledgerStream, "")
		return err
	})
	if err == nil && !slices.Equal(restored, present[:min(len(restored), len(present))]) {
		err = fmt.Errorf("the restored ledger of %d messages is not the beginning of the site's %d", len(restored), len(present))
	}
	return err
}

var (
	restoredIndex = regexp.MustCompile(`restored cluster .* as of log index (\d+)`)
	listedChain   = regexp.MustCompile(`(?m)^([0-9a-f]{8})\S* +"north"`)
)

// restoreArchive restores for the configuration in a directory, and returns the last log index. If the command asks for a
// chain, because of a spare's archive or of wrong clocks, the operator takes the site's last one.
func (y *year) restoreArchive(ctx context.Context, directory, archive string, flags ...string) (index uint64, err error) {
	run := func(more ...string) (string, error) {
		words := append([]string{"restore", "--archive", archive, "--config", servers.ConfigFile}, more...)
		command := exec.CommandContext(ctx, y.program, words...)
		command.Dir = directory
		out, err := command.CombinedOutput()
		return string(out), err
	}
	choose := func(choices [][]string) (string, error) {
		return run(slices.Concat(flags, []string{"--chain", choices[len(choices)-1][1]})...)
	}
	out, err := run(flags...)
	if err != nil && strings.Contains(out, "several clusters") {
		list, _ := run("--list") // without a list, the first error stands
		if choices := listedChain.FindAllStringSubmatch(list, -1); choices != nil {
			out, err = choose(choices)
		}
	}
	if choices := offeredChain.FindAllStringSubmatch(out, -1); err != nil && choices != nil {
		out, err = choose(choices)
	}
	found := restoredIndex.FindStringSubmatch(out)
	if err != nil || found == nil {
		return 0, errors.Join(fmt.Errorf("holdfast restore --archive %s %q: %s", archive, flags, out), err)
	}
	return strconv.ParseUint(found[1], 10, 64)
}

// goBack restores an earlier time by hand, as restore.md says. The abandoned writes must not return after a power failure.
func (y *year) goBack(ctx context.Context) error {
	y.risks = append(y.risks, span{from: y.now(), to: 1<<63 - 1})
	y.hasFounded = true
	at, err := y.awaitArchives(ctx, "dir")
	if err != nil {
		return err
	}
	mistake := jetstream.StreamConfig{Name: "MISTAKE"}
	if err := errors.Join(y.sendBulk(ctx, mistake, 1, 0), y.shutDown(ctx, y.nodes...)); err != nil {
		return err
	}
	for _, n := range y.nodes {
		err = errors.Join(err, os.RemoveAll(n.Store))
	}
	n := y.anyNode()
	for n == y.withoutArchive {
		n = y.anyNode()
	}
	_, restoreErr := y.restoreArchive(ctx, n.Folder, "mnt/archive", "--time", at.Format(time.RFC3339Nano))
	if err := errors.Join(err, failed(errWrongArchive, restoreErr)); err != nil {
		return err
	}
	if err := errors.Join(y.boot(y.nodes...), y.awaitService(ctx)); err != nil {
		return err
	}
	y.risks[len(y.risks)-1].to = y.now()
	if err := errors.Join(y.outage(ctx, y.cutPower, time.Hour), y.awaitService(ctx)); err != nil {
		return err
	}
	return failed(errWrongArchive, patiently(ctx, func() error {
		_, err := y.admin.Stream(ctx, mistake.Name)
		if errors.Is(err, jetstream.ErrStreamNotFound) {
			return nil
		}
		return errors.Join(errors.New("the state from before the restore has returned"), err)
	}))
}
