package wal

// CheckDir returns the ErrForeign or ErrUnknownFormat with which OpenDir would refuse a directory,
// or an error if it cannot read the directory. It takes no lock and changes nothing, so a node may
// be running on the directory. A missing directory is no error.
func CheckDir(path string, owner Owner) error {
	_, err := (&Dir{path: path, owner: owner}).inspect()
	return err
}
