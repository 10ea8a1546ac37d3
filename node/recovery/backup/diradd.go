package backup

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"

	"holdfast/internal/host/atomicfile"
)

// Request posts a body to the node's monitor, and returns the response.
type Request func(body []byte) (io.ReadCloser, error)

// Add adds a backup. The manifest is written last, so after an error the directory has the same backups as before, and
// the new files are gone.
func (d *Dir) Add(recipients Recipients, request Request) error {
	_, err := d.add(recipients, request, math.MaxInt64)
	return err
}

// transfer describes one response of the node.
type transfer struct {
	// isTrial says that the backup was only measured.
	isTrial bool
	// diskBytes is the space for the new files that were complete at the end.
	diskBytes int64
	// chain is the one that a measured backup would continue, or 0 if its history has diverged.
	chain int
}

// add is Add. If the node's snapshot has more bytes than measureAbove, it only measures the new files.
func (d *Dir) add(recipients Recipients, request Request, measureAbove int64) (transfer, error) {
	base, from, err := d.base(recipients.Fingerprint())
	if err != nil {
		return transfer{}, err
	}
	response, err := request(base)
	if err != nil {
		return transfer{}, err
	}
	defer response.Close()
	node, err := NewReader(response)
	if err != nil {
		return transfer{}, fmt.Errorf("read the node's response: %w", err)
	}
	a := &adding{files: d.files, node: node, recipients: recipients}
	a.isTrial = node.Header.Bytes > measureAbove
	if a.isTrial {
		fmt.Fprintln(d.report, "free space is short, so the backup is measured before it is written")
	} else {
		node.Header.announce(d.report)
	}
	err = d.store(a, from)
	if err != nil {
		d.discard(a.added)
	}
	return a.transfer, err
}

// store reads a response that follows the backup base.
func (d *Dir) store(a *adding, base run) error {
	a.manifest = manifest{Version: manifestVersion, Header: a.node.Header, Recipients: a.recipients.Fingerprint()}
	if err := a.advance(); err != nil {
		return err
	}
	if err := a.take(kindHistory, &a.manifest.History); err != nil {
		return err
	}
	if a.isTrial {
		if !a.manifest.History.Diverged {
			a.chain = base.chain
		}
		err := a.receive(run{}, NewProgress(d.report, "measured", a.node.Header.Bytes))
		a.diskBytes += int64(len(a.manifest.encode())) + blockBytes
		return err
	}
	r, err := d.nextRun(base, &a.manifest)
	if err != nil {
		return err
	}
	if err := a.receive(r, NewProgress(d.report, "backed up", a.node.Header.Bytes)); err != nil {
		return err
	}
	bytes, err := d.measure(r.dataFiles(&a.manifest), make(map[string]int64))
	if err != nil {
		return err
	}
	if err := a.commit(r); err != nil {
		return err
	}
	d.runs = append(d.runs, r)
	if err := atomicfile.SyncDir(d.files.path(manifestsDir)); err != nil {
		return err
	}
	fmt.Fprintf(d.report, "wrote backup %s to %s: %.1f MiB, of which %.1f MiB are new\n", r.name, d.files.root.Name(), mebibytes(bytes), mebibytes(a.written))
	return nil
}

// base returns the newest readable manifest for the node, and its backup. It marks the parts whose files
// are unusable. The manifest is nil if there is none.
func (d *Dir) base(recipients string) ([]byte, run, error) {
	for _, r := range slices.Backward(d.runs) {
		m, err := d.manifest(r)
		if isFault(err) {
			fmt.Fprintf(d.report, "warning: %v\n", err)
			continue
		}
		if err != nil {
			return nil, run{}, err
		}
		if m.Recipients != recipients {
			fmt.Fprintf(d.report, "the recipients differ from those of backup %s, so everything is written again\n", r.name)
		}
		for i, name := range r.dataFiles(m) {
			_, err := d.files.size(name)
			if err != nil {
				fmt.Fprintf(d.report, "warning: %v; this backup writes the data again\n", err)
			}
			if i > 0 {
				m.Parts[i-1].Lacking = err != nil || m.Recipients != recipients
			}
		}
		m.AcceptWiped = d.AcceptWiped
		return m.encode(), r, nil
	}
	return nil, run{}, nil
}

// nextRun names a new backup that the node has compared with base.
func (d *Dir) nextRun(base run, m *manifest) (next run, err error) {
	for _, r := range d.runs {
		next.number, next.chain = r.number, max(next.chain, r.chain)
	}
	if m.History.Diverged {
		fmt.Fprintf(d.report, "the cluster's history has diverged from backup %s, as after a restore or a wipe; starting a new chain\n", base.name)
	}
	if m.History.Diverged || base.chain == 0 || base.chain != next.chain {
		next.chain++
	}
	// An interrupted run may have left another checkpoint under the same name.
	taken, err := d.files.names(checkpointsDir)
	for next.name == "" || slices.Contains(taken, next.name) {
		next.number++
		next.name = fmt.Sprintf("%06d-chain%d-%s", next.number, next.chain, m.Header.Time.UTC().Format("20060102T150405Z"))
	}
	return next, err
}

// adding turns a node's response into files.
type adding struct {
	transfer
	files      files
	node       *Reader
	recipients Recipients
	manifest   manifest
	written    int64
	added      []string // the files that this run has written

	// The block that was read, and is not used yet.
	kind    byte
	content []byte
}

func (a *adding) advance() (err error) {
	switch a.kind, a.content, err = a.node.nextBlock(); {
	case errors.Is(err, ErrTruncated):
		return connectionEnded(a.node.offset)
	case a.kind == kindAbort:
		return gaveUp(a.content)
	}
	return err
}

// take uses a block of the given kind, and decodes it unless into is nil.
func (a *adding) take(kind byte, into any) error {
	if a.kind != kind || into != nil && json.Unmarshal(a.content, into) != nil {
		return fmt.Errorf("the node's response has an unexpected block before byte %d; use the node's release for the command", a.node.offset)
	}
	return a.advance()
}

// receive writes the checkpoint and the new parts.
func (a *adding) receive(r run, progress *Progress) error {
	if err := a.writeChunks(func() (string, error) { return r.checkpointFile(), a.take(kindCheckpoint, nil) }); err != nil {
		return err
	}
	for a.kind != kindEnd {
		var p part
		var err error
		if a.kind == kindChunk {
			err = a.writeChunks(func() (string, error) {
				err := a.take(kindPart, &p)
				return a.manifest.fileOf(&p), err
			})
		} else {
			err = a.take(kindPart, &p)
		}
		if err != nil {
			return err
		}
		a.manifest.Parts = append(a.manifest.Parts, p)
		progress.Add(p.Bytes)
	}
	progress.Finish()
	return nil
}

// writeChunks writes the next chunks to a file. Then it calls name, because a part's description follows them.
func (a *adding) writeChunks(name func() (string, error)) error {
	var file string
	fill := func(w io.Writer) (_ string, err error) {
		if err = a.recipients.Encrypt(w, a.copyChunks); err == nil {
			file, err = name()
		}
		return file, err
	}
	if a.isTrial {
		var bytes byteCounter
		_, err := fill(&bytes)
		a.diskBytes += int64(bytes) + trailerBytes + blockBytes
		return err
	}
	bytes, err := a.files.write(fill)
	if err == nil && bytes > 0 {
		a.written, a.added = a.written+bytes, append(a.added, file)
		a.diskBytes += bytes + blockBytes
	}
	return err
}

type byteCounter int64

func (c *byteCounter) Write(data []byte) (int, error) {
	*c += byteCounter(len(data))
	return len(data), nil
}

func (a *adding) copyChunks(w io.Writer) error {
	var e encoder
	_, err := w.Write(e.start(Header{Cluster: a.node.Header.Cluster, Level: a.node.Header.Level}))
	for err == nil && a.kind == kindChunk {
		if _, err = w.Write(e.block(kindChunk, a.content)); err == nil {
			err = a.advance()
		}
	}
	if err == nil {
		_, err = w.Write(e.block(kindEnd, nil))
	}
	return err
}

// commit makes the names of all files durable, and then writes the manifest.
func (a *adding) commit(r run) error {
	encoded := a.manifest.encode()
	if _, err := decodeManifest(bytes.NewReader(encoded)); err != nil {
		return fmt.Errorf("a restore could not read this backup: %w; use --file", err)
	}
	for _, dir := range []string{".", checkpointsDir, entriesDir} {
		if err := atomicfile.SyncDir(a.files.path(dir)); err != nil {
			return err
		}
	}
	_, err := a.files.write(func(w io.Writer) (string, error) {
		_, err := w.Write(encoded)
		return r.manifestFile(), err
	})
	return err
}
