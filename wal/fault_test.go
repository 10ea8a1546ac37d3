package wal

import (
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"strings"
	"syscall"
	"testing"
)

// faultText returns the words by which an error names a fault on the memory map. On ARM, Go takes
// the address of a fault from the signal's context, where qemu-user leaves it zero. Go then reports
// a nil pointer.
func faultText(t *testing.T) string {
	if strings.HasPrefix(runtime.GOARCH, "arm") && !faultsHaveAddresses(t) {
		return "invalid memory address"
	}
	return "memory-map fault"
}

// faultsHaveAddresses reads beyond the end of a mapped file.
func faultsHaveAddresses(t *testing.T) (has bool) {
	empty, err := os.Create(filepath.Join(t.TempDir(), "empty"))
	if err != nil {
		t.Fatal(err)
	}
	defer empty.Close()
	page, err := syscall.Mmap(int(empty.Fd()), 0, os.Getpagesize(), syscall.PROT_READ, syscall.MAP_SHARED)
	if err != nil {
		t.Fatal(err)
	}
	defer syscall.Munmap(page)
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() { _, has = recover().(interface{ Addr() uintptr }) }()
	t.Fatalf("read %d beyond the end of a file", page[0])
	return false
}
