package release

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"io"
	"path"
	"strconv"
	"strings"

	"holdfast/cli/internal/deploy/plan"
)

const (
	gzipMagic = "\x1f\x8b"
	debMagic  = "!<arch>\n"
	rpmMagic  = "\xed\xab\xee\xdb"
)

// readArchive returns the regular files of a .tar.gz.
func readArchive(content []byte) (plan.Files, error) {
	unpacked, err := gunzip(content)
	if err != nil {
		return nil, err
	}
	files := plan.Files{}
	archive := tar.NewReader(bytes.NewReader(unpacked))
	for {
		header, err := archive.Next()
		if err == io.EOF {
			return files, nil
		}
		if err != nil {
			return nil, err
		}
		if header.Typeflag != tar.TypeReg {
			continue
		}
		content, err := io.ReadAll(archive)
		if err != nil {
			return nil, err
		}
		files[path.Join("/", header.Name)] = plan.NewFile(content, header.Mode&0o755)
	}
}

// readDeb returns the files of a .deb. It is an ar archive, in which each header has a name in bytes 0 to 15 and a
// decimal size in bytes 48 to 57.
func readDeb(content []byte) (plan.Files, error) {
	in := cursor{content: content, offset: len(debMagic)}
	for in.err == nil {
		header := in.take(60)
		member := in.take(in.number(header[48:58], 10))
		if in.err == nil && bytes.HasPrefix(header, []byte("data.tar")) {
			return readArchive(member)
		}
		in.align(2)
	}
	return nil, in.err
}

// readRPM returns the files of an .rpm. It has a lead, a signature, a header and a compressed cpio archive. The
// signature and the header each begin with the number of their index entries and the size of their data.
func readRPM(content []byte) (plan.Files, error) {
	in := cursor{content: content}
	in.take(96)
	for range 2 {
		in.align(8)
		sizes := in.take(16)
		in.take(16*uint64(binary.BigEndian.Uint32(sizes[8:])) + uint64(binary.BigEndian.Uint32(sizes[12:])))
	}
	if in.err != nil {
		return nil, in.err
	}
	unpacked, err := gunzip(content[in.offset:])
	if err != nil {
		return nil, err
	}
	return readCpio(unpacked)
}

// readCpio reads the program from an archive in the format "newc". Each header has the hexadecimal sizes of the file
// at byte 54, and of its name at byte 94.
func readCpio(content []byte) (plan.Files, error) {
	in := cursor{content: content}
	for in.err == nil {
		header := in.take(110)
		name := in.take(in.number(header[94:102], 16))
		in.align(4)
		file := in.take(in.number(header[54:62], 16))
		if in.err == nil && path.Join("/", strings.TrimSuffix(string(name), "\x00")) == packagedProgram {
			return plan.Files{packagedProgram: plan.NewFile(file, 0o755)}, nil
		}
		in.align(4)
	}
	return nil, in.err
}

// gunzip also verifies the checksum at the end.
func gunzip(content []byte) ([]byte, error) {
	reader, err := gzip.NewReader(bytes.NewReader(content))
	if err != nil {
		return nil, err
	}
	return io.ReadAll(reader)
}

// cursor reads the fields of an archive, and remembers the first error.
type cursor struct {
	content []byte
	offset  int
	err     error
}

// longestHeader bounds the zeros that take returns after an error.
const longestHeader = 110

func (c *cursor) take(size uint64) []byte {
	if c.err == nil && size > uint64(len(c.content)-c.offset) {
		c.err = io.ErrUnexpectedEOF
	}
	if c.err != nil {
		return make([]byte, longestHeader)
	}
	c.offset += int(size)
	return c.content[c.offset-int(size) : c.offset]
}

func (c *cursor) align(to int) { c.take(uint64((to - c.offset%to) % to)) }

func (c *cursor) number(field []byte, base int) uint64 {
	number, err := strconv.ParseUint(strings.TrimSpace(string(field)), base, 64)
	if c.err == nil {
		c.err = err
	}
	return number
}
