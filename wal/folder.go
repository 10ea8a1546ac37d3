package wal

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"

	"holdfast/wal/internal/directory"
	"holdfast/wal/internal/fsys"
)

// Folder is what a store folder holds, looked at without a change.
type Folder struct {
	Store   string   // the store's index; "" : there is none
	Aside   []string // store files in the quarantine
	Strays  []string // other store files: replaced, unused, or nobody knows
	Problem string   // why current cannot tell which file is the store; "" otherwise
	lock    *os.File
}

// LookInto reads a store folder that no process uses, and keeps it so until
// Close. ErrLocked: one does.
func LookInto(path string) (*Folder, error) {
	listed, err := os.ReadDir(path)
	if err != nil {
		return nil, forbidden(err)
	}
	f := &Folder{}
	if f.lock, err = os.Open(filepath.Join(path, directory.LockName)); err == nil {
		if fsys.TryLock(f.lock, syscall.LOCK_SH) != nil {
			f.lock.Close()
			return nil, fmt.Errorf("store directory %s: %w by a node; stop it first", path, ErrLocked)
		}
	} else if errors.Is(err, os.ErrPermission) {
		return nil, forbidden(err)
	}
	var names []string
	for _, entry := range listed {
		names = append(names, entry.Name())
	}
	if err := unheld(path, names); err != nil {
		f.Close()
		return nil, fmt.Errorf("store directory %s: %w", path, err)
	}
	content, err := directory.ReadText(filepath.Join(path, directory.PointerName))
	var p directory.Pointer
	if err == nil {
		p, err = directory.DecodePointer(content)
	}
	if errors.Is(err, os.ErrPermission) {
		f.Close()
		return nil, forbidden(err)
	}
	if err != nil {
		f.Problem = fmt.Sprintf("%s: %v", filepath.Join(path, directory.PointerName), err)
	}
	for _, serial := range directory.Serials(names) {
		switch full := filepath.Join(path, directory.IndexName(serial)); {
		case err == nil && p.Current && serial == p.Serial:
			f.Store = full
		default:
			f.Strays = append(f.Strays, full)
		}
	}
	if errors.Is(err, os.ErrNotExist) && len(f.Strays) == 0 {
		f.Problem = "" // nothing was there yet
	}
	if err == nil && p.Current && f.Store == "" {
		f.Problem = fmt.Sprintf("the store's file, %s, is missing", directory.IndexName(p.Serial))
	}
	aside, err := filepath.Glob(filepath.Join(path, directory.QuarantineName, "store-*"))
	for i := range aside {
		aside[i] = filepath.Base(aside[i])
	}
	for _, serial := range directory.Serials(aside) {
		f.Aside = append(f.Aside, filepath.Join(path, directory.QuarantineName, directory.IndexName(serial)))
	}
	return f, err
}

// forbidden adds to an error who may read a store, if it is that the caller may not.
func forbidden(err error) error {
	if errors.Is(err, os.ErrPermission) {
		return fmt.Errorf("%w; only root and the user of the node may read its store", err)
	}
	return err
}

// Close lets a node use the folder again.
func (f *Folder) Close() {
	if f.lock != nil {
		_ = fsys.CloseLocked(f.lock) // it was only read
	}
}
