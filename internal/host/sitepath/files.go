package sitepath

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
)

// Same reports whether two paths lead to one file.
func Same(first, second string) bool {
	a, err := os.Stat(first)
	if err != nil {
		return false
	}
	b, err := os.Stat(second)
	return err == nil && os.SameFile(a, b)
}

// Readable reports whether this account can open a path.
func Readable(path string) bool {
	file, err := os.Open(path)
	if err == nil {
		file.Close()
	}
	return err == nil
}

// Exists reports whether a directory has that entry, even if it is a link that leads nowhere.
func Exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// IsFile reports whether a path leads to something that is not a directory.
func IsFile(path string) bool {
	info, err := os.Stat(path)
	return err == nil && !info.IsDir()
}

// IsWithin reports whether a path is dir or lies below it. It follows no links.
func IsWithin(path, dir string) bool {
	absolute, pathErr := filepath.Abs(path)
	top, dirErr := filepath.Abs(dir)
	relative, err := filepath.Rel(top, absolute)
	return errors.Join(pathErr, dirErr, err) == nil && filepath.IsLocal(relative)
}

// LinkToShared returns the target of a link that gives a member's directory the shared file of that name.
func LinkToShared(name string) string {
	return strings.Repeat("../", 1+strings.Count(name, "/")) + name
}
