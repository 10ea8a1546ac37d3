package config

import (
	"path/filepath"

	"holdfast/internal/host/mounts"
	"holdfast/internal/host/sitepath"
	"holdfast/internal/host/unit"
)

// RecordFile returns the file in which the member remembers which cluster it has served, and where that data lies.
// It is "" for a node without a configuration file.
func (c *Config) RecordFile() string {
	const name = "record"
	s := &c.source
	ofService := s.stateDirectory() + unit.RecordSuffix
	switch {
	case c.RecordDir != "":
		return filepath.Join(c.RecordDir, name)
	case s.file == "":
		return ""
	case unit.Reads(s.file) || (s.stateDirectory() != "" && sitepath.Exists(ofService)):
		return filepath.Join(ofService, name)
	}
	return s.file + "." + name
}

// checkRecord refuses a record that would vanish together with the data.
func (c *Config) checkRecord() {
	isInArchive := c.Archive != nil && c.Archive.Dir != "" && sitepath.IsWithin(c.RecordDir, c.Archive.Dir)
	switch {
	case c.RecordDir == "":
	case isInArchive || sitepath.IsWithin(c.RecordDir, c.Store):
		c.source.complain("record_dir", "record_dir = %q would vanish together with the data; choose a directory outside store and archive.dir",
			c.RecordDir)
	case !c.ForOtherMachine() && mounts.IsInMemory(c.RecordDir):
		c.source.warn("record_dir", "record_dir = %q is on a RAM disk, so a boot erases the record; put it on a disk", c.RecordDir)
	}
}
