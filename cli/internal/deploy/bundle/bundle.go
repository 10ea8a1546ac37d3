// Package bundle packs a release into one compressed file, which crosses a site's uplink once.
//
// The member that has received the file passes it on to the others (share.go). That needs no trust between them: a
// release is no secret, and each machine verifies the checksum that it has got through ssh.
package bundle

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"io"
	"maps"
	"slices"
	"sync"

	"holdfast/cli/internal/deploy/plan"
)

// Bundle is a compressed tar archive. It has a package, or else the release's files below files/.
type Bundle = plan.File

type source struct {
	release  *plan.Release
	packaged bool
}

// packed has a func() (*Bundle, error) for each source, because many sites get the same release.
var packed sync.Map

// Of returns the bundle for a change that has a new program. The same release gives the same bytes in every run.
func Of(c *plan.Change) (*Bundle, error) {
	s := source{c.Release, c.Package}
	once, _ := packed.LoadOrStore(s, sync.OnceValues(s.pack))
	return once.(func() (*Bundle, error))()
}

// Has reports whether the bundle of a change has a file as the change writes it.
func Has(c *plan.Change, path string) bool {
	return !c.Package && c.Release.Files[path].Hash == c.Files[path].Hash
}

func (s source) pack() (*Bundle, error) {
	files := plan.Files{}
	if s.packaged {
		files["package."+s.release.Format] = plan.File{Content: s.release.Package, Mode: 0o644}
	} else {
		for path, file := range s.release.Files {
			files["files"+path] = file
		}
	}
	var content bytes.Buffer
	compressor := gzip.NewWriter(&content) // BusyBox has no zstd
	if err := WriteTar(compressor, files); err != nil {
		return nil, err
	}
	err := compressor.Close()
	return new(plan.NewFile(content.Bytes(), 0o600)), err
}

// WriteTar writes an archive of files that are keyed by their names in it.
func WriteTar(out io.Writer, files plan.Files) error {
	writer := tar.NewWriter(out)
	for _, name := range slices.Sorted(maps.Keys(files)) {
		file := files[name]
		if err := writer.WriteHeader(&tar.Header{Name: name, Mode: file.Mode, Size: int64(len(file.Content))}); err != nil {
			return err
		}
		if _, err := writer.Write(file.Content); err != nil {
			return err
		}
	}
	return writer.Close()
}
