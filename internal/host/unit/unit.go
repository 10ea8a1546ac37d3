// Package unit knows where systemd/holdfast.service keeps its files, so that a command which an operator runs by
// hand finds the configuration and the store of the service.
package unit

import (
	"os"
	"path/filepath"

	"holdfast/internal/host/unit/unitpath"
)

// The paths of the unit. They are variables so that tests can leave the machine's own files alone.
var (
	ConfigFile      = unitpath.ConfigDirectory + "holdfast.toml"
	StateDirectory  = unitpath.StateDirectory
	BackupDirectory = "/var/backups/holdfast"
)

// RecordSuffix follows StateDirectory in the name of the directory of the member's record. That directory is not below the
// store, because disks get mounted there.
const RecordSuffix = "-record"

// CredentialsDirectory is where systemd provides credentials at each start.
const CredentialsDirectory = "/run/credentials"

// HasStorageFile reports whether the unit has the drop-in with which `holdfast deploy` prepares its directories.
func HasStorageFile() bool {
	_, err := os.Stat("/etc/systemd/system/holdfast.service.d/storage.conf")
	return err == nil
}

// ConfigDirectory holds ConfigFile and the files that it names.
func ConfigDirectory() string { return filepath.Dir(ConfigFile) }

// Reads reports whether a path leads to ConfigFile.
func Reads(file string) bool {
	given, err := os.Stat(file)
	if err != nil {
		return false
	}
	own, err := os.Stat(ConfigFile)
	return err == nil && os.SameFile(given, own)
}
