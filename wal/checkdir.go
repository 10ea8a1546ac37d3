package wal

// CheckDir returns the ErrForeign or ErrUnknownFormat with which OpenDir would refuse a directory,
// or an error if it cannot read the directory. It takes no lock and changes nothing, so a node may
// be running on the directory. A missing directory is no error.
func CheckDir(path string, owner Owner) error {
	_, err := (&Dir{path: path, owner: owner}).inspect()
	return err
}

// NeedsConversion reports whether the next Dir.Open would convert the store of a directory to a
// format that the release which wrote it cannot read. It changes nothing.
func NeedsConversion(path string, owner Owner) bool {
	found, err := (&Dir{path: path, owner: owner}).inspect()
	return err == nil && found.pointer != nil && found.pointer.Legacy && found.pointer.Current
}
