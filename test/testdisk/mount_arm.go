package testdisk

import "errors"

// Mount cannot exist on 32-bit ARM, for which go-fuse does not compile.
type Mount struct{ path string }

// ErrNoMount says that this machine does not let us mount.
var ErrNoMount = errors.New("tests cannot mount a FUSE file system on 32-bit ARM")

// Mount returns ErrNoMount.
func (d *Disk) Mount() (*Mount, error) { return nil, ErrNoMount }

// Unmount returns ErrNoMount.
func (m *Mount) Unmount() error { return ErrNoMount }

func (m *Mount) forget(uint64) error { return ErrNoMount }
