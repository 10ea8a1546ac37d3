package wal

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"holdfast/wal/internal/directory"
)

// SaveOutgrown durably notes the bytes of RAM with which the member has outgrown its container. The note outlasts all stores.
func (d *Dir) SaveOutgrown(bytes int64) error {
	return d.opt.disk.Replace(filepath.Join(d.path, directory.OutgrownName), fmt.Appendln(nil, bytes))
}

// Outgrown returns that note. It returns 0 if there is none, or if it cannot be read.
func (d *Dir) Outgrown() (bytes int64) {
	text, _ := os.ReadFile(filepath.Join(d.path, directory.OutgrownName)) // no text is no number
	bytes, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64)
	if err != nil {
		return 0
	}
	return bytes
}
