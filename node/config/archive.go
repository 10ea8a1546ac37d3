package config

import (
	"cmp"
	"os"
	"slices"
	"strings"
	"time"

	"holdfast/internal/host/mounts"
	"holdfast/internal/host/sitepath"
)

// Defaults of the table [archive].
const (
	DefaultArchiveInterval = 10 * time.Second
	DefaultArchiveKeep     = 14 * day
)

const (
	minArchiveInterval = 100 * time.Millisecond
	minArchiveRate     = 1000
)

// Archive configures the continuous archive. It needs Dir, URL or both.
type Archive struct {
	// Dir is a directory to which each member writes an archive of its own.
	Dir string `toml:"dir" kind:"path"`
	// URL is s3://BUCKET/PREFIX, to which the leader writes.
	URL string `toml:"url"`
	// Interval is the longest time for which a change waits to be archived.
	Interval time.Duration `toml:"interval"`
	// Keep is how far back a restore can go.
	Keep time.Duration `toml:"keep"`
	// MaxBytesPerSecond caps the writes to URL, or to Dir if there is no URL. Zero: no cap.
	MaxBytesPerSecond int64 `toml:"max_bytes_per_second"`

	// These say how URL is reached.
	CredentialsFile string `toml:"credentials_file" kind:"path"`
	Endpoint        string `toml:"endpoint"`
	Region          string `toml:"region"`
	CA              string `toml:"ca" kind:"path"`
	PathStyle       bool   `toml:"path_style"`
}

// completeArchive leaves a keep of zero that the file has, so that the check refuses it.
func (c *Config) completeArchive() {
	a := c.Archive
	if a != nil {
		a.Interval = cmp.Or(a.Interval, DefaultArchiveInterval)
	}
	if a != nil && c.source.lines["archive.keep"] == 0 {
		a.Keep = cmp.Or(a.Keep, DefaultArchiveKeep)
	}
}

func (c *Config) checkArchive() {
	a := c.Archive
	if a == nil {
		return
	}
	if a.Dir == "" && a.URL == "" {
		c.source.complain("archive", "[archive] needs dir, url or both")
	}
	if a.URL != "" && !strings.HasPrefix(a.URL, "s3://") {
		c.source.complain("archive.url", "archive.url must be s3://BUCKET or s3://BUCKET/PREFIX; for a directory, use archive.dir")
	}
	if a.Interval < minArchiveInterval {
		c.source.complain("archive.interval", "archive.interval = %q: must be at least %s", a.Interval, minArchiveInterval)
	}
	switch keep := c.source.at("archive.keep", ""); {
	case slices.ContainsFunc(c.source.shape, func(p Problem) bool { return p.File == keep.File && p.Line == keep.Line }): // it is no duration
	case a.Keep == 0:
		c.source.complain("archive.keep", "archive.keep must not be zero; write how far back a restore must go, such as \"14d\", or \"3650d\" to keep as much as fits")
	case a.Keep < a.Interval:
		c.source.complain("archive.keep", "archive.keep = %q: must be at least archive.interval, which is %s", a.Keep, a.Interval)
	}
	if a.MaxBytesPerSecond != 0 && a.MaxBytesPerSecond < minArchiveRate {
		c.source.complain("archive.max_bytes_per_second", "archive.max_bytes_per_second = %d: must be at least %d; leave it out for no cap", a.MaxBytesPerSecond, minArchiveRate)
	}
	if info, err := os.Stat(a.CredentialsFile); err == nil && info.Mode().Perm()&forbiddenMode != 0 {
		c.source.warn("archive.credentials_file", "other users can read the keys of the archive (mode %04o): %s", info.Mode().Perm(), closeTo(a.CredentialsFile))
	}
	if strings.HasPrefix(a.Endpoint, "http://") && c.BackupRecipientsFile == "" {
		c.source.warn("archive.endpoint", "the messages go to archive.endpoint in plain text; use https, or set backup_recipients_file")
	}
	switch {
	case a.Dir == "" && a.URL != "" && (c.RAMDiskMB > 0 || c.StoreInMemory()):
		c.source.warn("archive.url", "the store is on a RAM disk, and a site does not return from archive.url by itself, so it starts empty after a power failure; "+
			"also set archive.dir to a directory on a disk")
	case a.Dir == "":
	case isNested(a.Dir, c.Store) || (!c.ForOtherMachine() && isNested(mounts.Resolve(a.Dir), mounts.Resolve(c.Store))):
		c.source.complain("archive.dir", "archive.dir = %q and store = %q: neither may be inside the other", a.Dir, c.Store)
	case mounts.IsInMemory(a.Dir):
		c.source.warn("archive.dir", "archive.dir = %q is on a RAM disk, so a power failure takes it away; put it on a disk", a.Dir)
	}
}

func isNested(a, b string) bool { return sitepath.IsWithin(a, b) || sitepath.IsWithin(b, a) }
