package release

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"debug/elf"
	"encoding/binary"
	"fmt"
	"runtime"
	"strings"
	"testing"

	"holdfast/cli/internal/deploy/plan"
	"holdfast/protocol"
)

// program returns the header of a program for arm64.
func program() string {
	header := elf.Header64{Ident: [16]byte{0x7f, 'E', 'L', 'F', 2, 1, 1}, Machine: uint16(elf.EM_AARCH64), Version: 1}
	encoded, _ := binary.Append(nil, binary.LittleEndian, header)
	return string(encoded)
}

func compressed(content []byte) string {
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	w.Write(content)
	w.Close()
	return b.String()
}

func archive(namesAndContents ...string) string {
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for i := 0; i < len(namesAndContents); i += 2 {
		w.WriteHeader(&tar.Header{Name: "." + namesAndContents[i], Mode: 0o755, Size: int64(len(namesAndContents[i+1]))})
		w.Write([]byte(namesAndContents[i+1]))
	}
	w.Close()
	return compressed(b.Bytes())
}

// samples are the smallest files of each format. TestPackages in systemd deploys those of `make dist`.
func samples() map[string]string {
	data := archive(packagedProgram, program())
	name := "." + packagedProgram + "\x00"
	cpio := fmt.Sprintf("070701%048x%08x%032x%08x%08x%s\x00\x00\x00%s", 0, len(program()), 0, len(name), 0, name, program())
	header := strings.Repeat("\x00", 15) + "\x03abc"
	return map[string]string{
		"binary":  program(),
		"archive": archive(plan.ProgramFile, program(), plan.ServiceFile, "its own unit", plan.AccountFile, "u"),
		"deb":     debMagic + fmt.Sprintf("%-48s%-12d2.0\n%-48s%-12d", "debian-binary", 3, "data.tar.gz", len(data)) + data,
		"rpm":     rpmMagic + strings.Repeat("\x00", 92) + header + "\x00\x00\x00\x00\x00" + header + compressed([]byte(cpio)),
	}
}

func TestEveryFormatGivesTheProgramAndItsUnits(t *testing.T) {
	for format, content := range samples() {
		r, err := parse([]byte(content))
		if err != nil {
			t.Fatalf("%s: %v", format, err)
		}
		if r.Arch != "arm64" || string(r.Files[plan.ProgramFile].Content) != program() || (r.Format == format) != (len(format) == 3) {
			t.Errorf("%s: architecture %q, format %q", format, r.Arch, r.Format)
		}
		if unit := string(r.Files[plan.ServiceFile].Content); strings.Contains(unit, "ExecStart="+plan.ProgramFile) == (format == "archive") {
			t.Errorf("%s has the unit %q", format, unit)
		}
		if _, err := parse([]byte(content[:len(content)-2])); err == nil {
			t.Errorf("%s was accepted without its end", format)
		}
	}
}

func TestOtherFilesAreRefused(t *testing.T) {
	for name, content := range map[string]string{
		"nothing":          "",
		"text":             "#!/bin/sh\n",
		"no units":         archive(plan.ProgramFile, program()),
		"no program":       archive(plan.ServiceFile, "unit", plan.AccountFile, "u"),
		"a foreign file":   archive(plan.ProgramFile, program(), plan.ServiceFile, "unit", plan.AccountFile, "u", "/etc/holdfast/../motd", "x"),
		"a file of a node": archive(plan.ProgramFile, program(), plan.ServiceFile, "unit", plan.AccountFile, "u", "/var/lib/holdfast/store", "x"),
	} {
		if _, err := parse([]byte(content)); err == nil || !strings.Contains(err.Error(), "make dist") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestAProgramShowsItsLevelWithoutRunning(t *testing.T) {
	own, err := Own("1.2.3")
	if err != nil || own.MaxLevel != protocol.MaxLevel {
		t.Errorf("the running program: %v, level %d", err, own.MaxLevel)
	}
	old, err := parse([]byte(program()))
	if err != nil || old.MaxLevel != 0 {
		t.Errorf("a program without the mark: %v, level %d", err, old.MaxLevel)
	}
}

func TestTheRunningProgramBringsEveryUnit(t *testing.T) {
	r, err := Own("1.2.3")
	if err != nil || r.Arch != runtime.GOARCH || !r.Own {
		t.Fatal(err, r)
	}
	for _, path := range []string{plan.AccountFile, plan.UnitDirectory + "holdfast-backup-dir.timer", plan.UnitDirectory + "holdfast-backup-dir.service"} {
		if len(r.Files[path].Content) == 0 {
			t.Errorf("it lacks %s", path)
		}
	}
}
