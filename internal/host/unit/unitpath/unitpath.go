// Package unitpath has the paths of systemd/holdfast.service as constants, so that pure code can use them too.
package unitpath

const (
	// ConfigDirectory holds the configuration and the files that it names.
	ConfigDirectory = "/etc/holdfast/"
	// StateDirectory is the store that the service itself creates and may write.
	StateDirectory = "/var/lib/holdfast"
	// RecordName is the file beside the configuration in which `holdfast deploy` records what it has installed.
	RecordName = ".deployed"
)
