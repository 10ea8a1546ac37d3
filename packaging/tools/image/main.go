// Image writes Holdfast's container image as an OCI archive. Run it in the root of the source:
//
//	image ARCHIVE VERSION ARCH=BINARY...
//
// The same input gives the same bytes, because the archive has no date and no file of the machine that builds it.
package main

import (
	"fmt"
	"os"
	"strings"
)

func main() {
	if len(os.Args) < 4 {
		fmt.Fprintln(os.Stderr, "usage: image ARCHIVE VERSION ARCH=BINARY...")
		os.Exit(2)
	}
	if err := write(os.Args[1], os.Args[2], os.Args[3:]); err != nil {
		fmt.Fprintln(os.Stderr, "image:", err)
		os.Exit(1)
	}
}

func write(path, version string, binaries []string) error {
	var archive archive
	for _, operand := range binaries {
		arch, binary, found := strings.Cut(operand, "=")
		if !found {
			return fmt.Errorf("%s: name the architecture too, as in amd64=%[1]s", operand)
		}
		files, err := rootFiles(binary)
		if err != nil {
			return err
		}
		archive.addImage(arch, runSettings(version), files)
	}
	return os.WriteFile(path, archive.finish(), 0o644)
}
