package backup

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"

	"holdfast/internal/host/atomicfile"
)

// newestName is the file in which a Rotation describes its newest backup.
const newestName = ".holdfast-newest"

// Rotation is a directory of backup files that replace each other. Like a [Dir], it keeps the last backup of each chain.
type Rotation struct {
	dir    string
	report io.Writer
	newest newestFile // zero before the first backup
}

type newestFile struct {
	Name string    `json:"name"`
	Time time.Time `json:"time"`
	Tip  string    `json:"tip"`
}

// OpenRotation reads what a directory says about its newest backup.
func OpenRotation(dir string, report io.Writer) (*Rotation, error) {
	r := &Rotation{dir: dir, report: report}
	text, err := os.ReadFile(r.path(newestName))
	if err == nil {
		err = json.Unmarshal(text, &r.newest)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read %s: %w; copy the backups that you need, and delete that file", r.path(newestName), err)
	}
	return r, nil
}

func (r *Rotation) path(name string) string { return filepath.Join(r.dir, filepath.Base(name)) }

// Route extends Path or PlainPath, so that the node compares its log with the newest backup.
func (r *Rotation) Route(route string) string {
	separator := "?"
	if strings.Contains(route, "?") {
		separator = "&"
	}
	return route + separator + url.Values{tipParameter: {r.newest.Tip}}.Encode()
}

// Write is WriteFile for a file of the directory. fill returns the header of the response to Route.
func (r *Rotation) Write(name string, fill func(io.Writer) (Header, error)) error {
	var header Header
	err := WriteFile(r.path(name), func(w io.Writer) (err error) {
		header, err = fill(w)
		if err != nil || !header.Diverged || r.newest.Name == "" {
			return err
		}
		return r.keepNewest() // before the new file may take its name
	}, r.report)
	if err != nil {
		return err
	}
	if header.Tip == "" {
		fmt.Fprintln(r.report, "warning: the node's release cannot tell whether a chain has ended; restart it with this release")
		return nil
	}
	r.newest = newestFile{Name: name, Time: header.Time, Tip: header.Tip}
	text, _ := json.Marshal(r.newest) // fails only after the year 9999
	// It has nothing of the messages, and the timer's account must be able to read what root has written.
	return atomicfile.Write(r.path(newestName), text, 0o644)
}

// keepNewest gives the newest backup a name that no later backup takes.
func (r *Rotation) keepNewest() error {
	from := r.path(r.newest.Name)
	to := r.path("kept-" + r.newest.Time.UTC().Format("20060102T150405.000Z") + ".backup")
	if _, err := os.Lstat(to); err == nil { // an interrupted run has done it, and the old name may have a new backup
		return nil
	}
	err := os.Rename(from, to)
	if errors.Is(err, fs.ErrNotExist) { // the operator has taken it away
		return nil
	}
	if err != nil {
		return err
	}
	fmt.Fprintf(r.report, "the cluster's history has diverged from %s, as after a restore or a wipe; it stays as %s until you delete it\n", from, to)
	return atomicfile.SyncDir(r.dir)
}
