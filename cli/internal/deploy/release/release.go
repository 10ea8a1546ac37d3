package release

import (
	"bytes"
	"debug/elf"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"

	"holdfast/cli/internal/deploy/plan"
	"holdfast/protocol"
	"holdfast/systemd"
)

// packagedProgram is the program's path in a .deb or .rpm.
const packagedProgram = "/usr/bin/holdfast"

// installed matches the paths that a .tar.gz may have.
var installed = regexp.MustCompile(`^/(usr/local|etc/systemd/system|etc/sysusers\.d)/.*holdfast|^/etc/holdfast/holdfast\.example\.toml$`)

var errUnknown = errors.New("it is no binary, .tar.gz, .deb or .rpm of Holdfast for Linux; `make dist` builds these")

// Own returns the running program, or nil if it is not for Linux.
func Own(version string) (*plan.Release, error) {
	file, err := os.Executable()
	if err != nil {
		return nil, err
	}
	program, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	r, err := parse(program)
	if errors.Is(err, errUnknown) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	r.Name, r.Own = version, true
	return r, nil
}

// Open reads a file that the operator names.
func Open(file string) (*plan.Release, error) {
	content, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	r, err := parse(content)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	r.Name = filepath.Base(file)
	return r, nil
}

func parse(content []byte) (r *plan.Release, err error) {
	r = &plan.Release{}
	var packed plan.Files
	switch {
	case bytes.HasPrefix(content, []byte(gzipMagic)):
		r.Files, err = readArchive(content)
	case bytes.HasPrefix(content, []byte(debMagic)):
		r.Format, r.Package = "deb", content
		packed, err = readDeb(content)
	case bytes.HasPrefix(content, []byte(rpmMagic)):
		r.Format, r.Package = "rpm", content
		packed, err = readRPM(content)
	default:
		packed = plan.Files{packagedProgram: plan.NewFile(content, 0o755)}
	}
	if err != nil {
		return nil, fmt.Errorf("it is damaged, or not from `make dist`: %w", err)
	}
	if r.Files == nil { // a package also serves a machine that has another package manager
		r.Files = units()
		r.Files[plan.ProgramFile] = packed[packagedProgram]
	}
	for name := range r.Files {
		if !installed.MatchString(name) {
			return nil, fmt.Errorf("it has the foreign file %q, so %w", name, errUnknown)
		}
	}
	r.Arch = architecture(r.Files[plan.ProgramFile].Content)
	if r.Arch == "" || r.Files[plan.ServiceFile].Content == nil || r.Files[plan.AccountFile].Content == nil {
		return nil, errUnknown
	}
	r.MaxLevel = maxLevel(r.Files[plan.ProgramFile].Content)
	return r, nil
}

// levelMark is in every program since release 1.1. Its last byte is the program's highest level. A plan needs that
// before an upload, and cannot run a program for another architecture. The text must never change.
var levelMark = []byte("\x00holdfast supports the cluster level " + string(rune(protocol.MaxLevel)))

// maxLevel returns the highest level that a program supports, or 0 if it has no mark.
func maxLevel(program []byte) int {
	_, rest, _ := bytes.Cut(program, levelMark[:len(levelMark)-1])
	if len(rest) == 0 {
		return 0
	}
	return int(rest[0])
}

// units returns the files for systemd that this program was built with.
func units() plan.Files {
	files := plan.Files{}
	names, _ := fs.Glob(systemd.Files, "*") // embedded files cannot fail
	for _, name := range names {
		content, _ := systemd.Files.ReadFile(name)
		target := plan.UnitDirectory + name
		if path.Ext(name) == ".conf" {
			target = plan.AccountFile
		}
		files[target] = plan.NewFile(content, 0o644)
	}
	return files
}

// architecture returns the GOARCH of a program, or "".
func architecture(program []byte) string {
	file, err := elf.NewFile(bytes.NewReader(program))
	if err != nil {
		return ""
	}
	return map[elf.Machine]string{elf.EM_X86_64: "amd64", elf.EM_AARCH64: "arm64", elf.EM_ARM: "arm"}[file.Machine]
}
