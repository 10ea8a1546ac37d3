package servers

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
)

// programsVariable names a directory in which the test processes of one run share their programs. Nothing there is
// compared with the sources, so the directory must end with the run.
const programsVariable = "HOLDFAST_TEST_PROGRAMS"

// BuildOnce calls build, which writes the file program. If another test of this run has already built a program with the
// same description, BuildOnce copies that one instead. The description must name all that the program depends on.
func BuildOnce(description, program string, build func() error) error {
	directory := os.Getenv(programsVariable)
	if directory == "" {
		return build()
	}
	kept := filepath.Join(directory, fmt.Sprintf("%x", sha256.Sum256(fmt.Append(nil, description, RaceDetector))))
	lock, err := os.Create(kept + ".lock")
	if err != nil {
		return err
	}
	defer lock.Close()
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		return err
	}
	_, err = os.Stat(kept)
	if !errors.Is(err, fs.ErrNotExist) {
		return copyProgram(kept, program)
	}
	if err := build(); err != nil {
		return err
	}
	return copyProgram(program, kept)
}

// copyProgram leaves the writing to another process. A child that this one forks meanwhile would hold the file open,
// and the kernel would refuse to run it.
func copyProgram(from, to string) error {
	out, err := exec.Command("install", "-D", from, to+".new").CombinedOutput()
	if err != nil {
		return fmt.Errorf("copy %s: %w: %s", from, err, out)
	}
	return os.Rename(to+".new", to)
}
