package impact

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"holdfast/internal/forecast"
	"holdfast/internal/host/mounts"
	"holdfast/internal/host/mounts/fate"
	"holdfast/internal/host/sitepath"
	"holdfast/internal/host/unit"
	"holdfast/node/config"
	"holdfast/node/embedding/natsembed"
	"holdfast/node/serving/definition"
	"holdfast/wal"
)

// authorityFile lies beside the configuration, and has the authorities that the clients are given.
const authorityFile = "ca.pem"

// Origin is the result of config.Config.Origin.
type Origin struct {
	File      string
	Overrides config.Overrides
}

// Proposal is what a configuration and its files amount to. Its JSON crosses the monitor, and has no secret in plain text.
type Proposal struct {
	Storage forecast.Storage
	// Places has the paths of Storage. The next fields describe its directories as the proposer sees them.
	Places                                      map[string]forecast.Place
	StoreHasFiles, StoreHasData, ArchiveHasData bool
	StoreIdentity                               string // see identityOf
	StoreKeyFile                                string // may be ""

	Files             []string          // the installed ones that a start reads, apart from systemd's credentials
	MosquittoFiles    []string          `json:",omitempty"` // those that Mosquitto may need too
	SharingRemedies   map[string]string `json:",omitempty"` // by those files; see sharingRemedies
	MosquittoDatabase string            `json:",omitempty"`
	Listeners         map[string]string // see listenersOf
	StreamingEntrance string            // see streamingEntranceOf
	Queues            QueueLimits
	Bridges           []Bridge               `json:",omitempty"`
	Declared          uint64                 // a digest of all definitions
	Shrinkable        map[string][]uint64    `json:",omitempty"` // see shrinkableOf
	Misspellings      []forecast.Misspelling `json:",omitempty"`

	Members     []string // the names of those that stay
	Mesh        Mesh
	Entrances   natsembed.Entrances
	Authorities []byte  // the content of authorityFile
	Hub         *Hub    // nil unless the node accepts sites
	Uplink      *Uplink // nil unless it is an invited site
	Bucket      string  // a digest of the way to archive.url, or ""

	Definitions *definition.Candidate // may be nil
}

// Describe reads the files of a checked configuration. It leaves out the definitions, and looks at no disk but that of the store.
func Describe(cfg *config.Config) (*Proposal, error) {
	entrances, err := natsembed.EntrancesOf(cfg)
	if err != nil {
		return nil, err
	}
	limit, err := natsembed.StoreLimitBytes(cfg)
	if err != nil {
		return nil, err
	}
	p := &Proposal{Mesh: meshOf(cfg), Entrances: entrances, Hub: hubOf(cfg), Uplink: uplinkOf(cfg), Bucket: bucketDigest(cfg),
		Listeners: listenersOf(cfg), StreamingEntrance: streamingEntranceOf(cfg), StoreIdentity: identityOf(cfg.Store),
		Queues: QueueLimitsOf(cfg), MosquittoDatabase: MosquittoDatabase(cfg)}
	p.Bridges, err = bridgesOf(cfg)
	if err != nil {
		return nil, err
	}
	p.Misspellings, err = natsembed.Misspellings(cfg)
	if err != nil {
		return nil, err
	}
	if cfg.StoreKeyFile != "" {
		p.StoreKeyFile = absolute(cfg.StoreKeyFile)
	}
	// ram_disk_mb is left out. Only deploy mounts that disk, and the places show one that is mounted.
	p.Storage = forecast.Storage{Store: absolute(cfg.Store), LimitBytes: limit, Streaming: cfg.Stan.Settings(),
		ContinuesAlone: cfg.Cluster.WhenMajorityLost == config.Continue}
	if cfg.Archive != nil && cfg.Archive.Dir != "" {
		p.Storage.ArchiveDir = absolute(cfg.Archive.Dir)
	}
	for _, name := range slices.Sorted(maps.Keys(cfg.NamedFiles())) {
		if filepath.IsAbs(name) && !sitepath.IsWithin(name, unit.CredentialsDirectory) {
			p.Storage.OutsideFiles = append(p.Storage.OutsideFiles, name)
		}
	}
	p.Declared = definition.Digest(fmt.Append(nil, cfg.Definitions()))
	p.Shrinkable = shrinkableOf(cfg)
	_, overrides := cfg.Origin()
	for _, file := range slices.AppendSeq(slices.Concat(cfg.Files(), natsembed.FilesOf(cfg)), maps.Values(cfg.NamedFiles())) {
		isCopy := overrides.Copy != "" && sitepath.IsWithin(file, filepath.Dir(overrides.Copy))
		if !isCopy && !isCredential(file) {
			p.Files = append(p.Files, absolute(file))
		}
	}
	if parsed := cfg.Mosquitto(); parsed != nil {
		for _, file := range parsed.Files {
			p.MosquittoFiles = append(p.MosquittoFiles, absolute(file))
		}
	}
	if overrides.Mosquitto != "" { // no TOML file names them
		p.Files = append(p.Files, p.MosquittoFiles...)
	}
	p.Files = slices.Compact(slices.Sorted(slices.Values(p.Files)))
	p.Authorities = readAuthorities(cfg)
	for _, m := range cfg.Cluster.Members {
		if !m.Leaving {
			p.Members = append(p.Members, m.Name)
		}
	}
	return p, nil
}

// isCredential reports whether systemd reads a file for the service. For a check by hand, the variable names the originals.
func isCredential(file string) bool {
	return sitepath.IsWithin(file, cmp.Or(os.Getenv("CREDENTIALS_DIRECTORY"), unit.CredentialsDirectory))
}

// readAuthorities looks beside a copy of the configuration first, and then beside the original. There may be no such file.
func readAuthorities(cfg *config.Config) []byte {
	original, _ := cfg.Origin()
	if original == "" {
		return nil
	}
	for _, file := range []string{cfg.Files()[0], original} {
		if text, err := os.ReadFile(sitepath.Root(file).Find(authorityFile).Path); err == nil {
			return text
		}
	}
	return nil
}

// Locate looks at the disks. file is the node's configuration.
func (p *Proposal) Locate(file string) {
	store := p.Storage.Store
	p.StoreHasFiles = mounts.HasFiles(store, "jwt")
	p.StoreHasData, _ = wal.Holds(store)
	p.ArchiveHasData = mounts.HasFiles(p.Storage.ArchiveDir, "")
	p.Places = Places(p.Storage.Paths(), unit.Runs(file))
	if unit.Runs(file) {
		p.SharingRemedies = sharingRemedies(p.MosquittoFiles)
	}
	own, _ := mounts.FateOf(file)
	for _, path := range p.Storage.OutsideFiles {
		if found, _ := mounts.FateOf(path); found == own { // it lasts as long as the configuration
			delete(p.Places, path)
		}
	}
}

// Places describes paths of this machine. forService says that they are meant for the systemd unit, with its sandbox.
func Places(paths []string, forService bool) map[string]forecast.Place {
	places := map[string]forecast.Place{}
	for _, path := range paths {
		var place forecast.Place
		place.Fate, place.Reason = mounts.FateOf(path)
		if hidden := unit.HiddenParent(mounts.Resolve(path)); forService && hidden != "" {
			place.Fate, place.Reason = fate.Hidden, "is below "+hidden+", which the service cannot see"
		}
		if !forService && place.Fate == fate.Private {
			place.Fate, place.Reason = mounts.FateOutsideUnit(path)
		}
		if err := mounts.Check(path); err != nil {
			place.MissingDisk = err.Error()
		}
		if free, err := mounts.FreeBytes(path); err == nil {
			place.FreeBytes = &free
		}
		places[path] = place
	}
	return places
}

func absolute(path string) string {
	path, _ = filepath.Abs(path) // it fails only without a working directory
	return path
}
