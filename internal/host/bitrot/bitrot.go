// Package bitrot corrupts a chosen message in the files of a store, for the demo and for tests.
package bitrot

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// Flip changes one bit of text wherever a file below the directory has it, and returns the number of these
// places. It leaves out the quarantine. It cannot find a text that is encrypted, compressed or stored in two parts.
func Flip(directory, text string) (places int, err error) {
	err = filepath.WalkDir(directory, func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err == nil && entry.IsDir() && entry.Name() == "quarantine":
			return fs.SkipDir
		case err != nil || !entry.Type().IsRegular():
			return err
		}
		count, err := flipInFile(path, []byte(text))
		places += count
		return err
	})
	return places, err
}

func flipInFile(path string, text []byte) (places int, err error) {
	content, err := os.ReadFile(path)
	if err != nil || !bytes.Contains(content, text) {
		return 0, err
	}
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return 0, err
	}
	for at := bytes.Index(content, text); at >= 0 && err == nil; at = bytes.Index(content, text) {
		content[at] ^= 1
		_, err = file.WriteAt(content[at:at+1], int64(at))
		places++
	}
	return places, errors.Join(err, file.Close())
}
