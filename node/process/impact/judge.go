package impact

import (
	"cmp"
	"crypto/tls"
	"maps"
	"slices"
	"sync"
	"time"

	"holdfast/internal/forecast"
	"holdfast/internal/host/mounts/fate"
	"holdfast/internal/host/sitepath"
	"holdfast/internal/host/unit"
	"holdfast/internal/sites/fleet"
	"holdfast/node/embedding/natsembed"
)

// smallestRedundant is the size of the smallest cluster that outlives the loss of one store.
const smallestRedundant = 3

// Running is what a node sees at one moment.
type Running struct {
	Now         time.Time
	StoreBytes  int64
	DataBytes   int64
	IsEmpty     bool               // it has no streams
	Channels    []forecast.Channel // of NATS Streaming
	KeyError    error              // of reading the files of the store's keys again
	Peers       []Peer
	Mesh        *tls.Config // nil without [cluster.tls]
	Connections []natsembed.Connection
	HasUplink   bool
	Logins      forecast.Logins // that have protected the data
	Sites       []fleet.Site    // as a hub's last reports show them
	Streams     forecast.Report // for the proposal's definitions and accounts
	// IsStoreInPlace is true if the store's path leads to the files that the node has open.
	IsStoreInPlace bool
	// LacksMQTTData is true if no device has ever connected, and nothing was imported.
	LacksMQTTData bool
	// ExcessQueued counts the messages of the MQTT queues that exceed the proposal's limits.
	ExcessQueued uint64
	// ExpiringSessions counts the MQTT sessions that are absent for longer than the proposal allows.
	ExpiringSessions int
	// BridgeBacklogs counts the messages of each bridge, with its dead letters.
	BridgeBacklogs map[Bridge]uint64
	// Misspellings are those of the proposal that the streams and consumers have already.
	Misspellings []forecast.Misspelling
}

// Peer is another member.
type Peer struct {
	Name    string
	HasData bool           // it is connected, and votes
	Boot    *forecast.Boot // by the files that it has accepted last; nil if it does not say
}

// Verdict is a judge's response.
type Verdict struct {
	Harms []forecast.Harm
	// Allowed has the texts of the harms to which the operator has consented.
	Allowed []string
	// HasNewBucket is true if the way to archive.url differs. Only the proposer can try it, because it has the keys.
	HasNewBucket, HadBucket bool
	// HasNewUplink is the same for an uplink that works. Hubs has its present addresses.
	HasNewUplink bool
	Hubs         []string
	// HasNewMeshAuthority is true if cluster.tls.ca differs from what the node trusts. Only a restart applies it.
	HasNewMeshAuthority bool
}

// Refused returns the harms that stop a reload, and the others.
func (v Verdict) Refused() (refused, others []forecast.Harm) {
	for _, h := range v.Harms {
		if h.NeedsConsent() && !slices.Contains(v.Allowed, h.Line()) {
			refused = append(refused, h)
		} else {
			others = append(others, h)
		}
	}
	return refused, others
}

// Judge remembers the files with which a node runs, and the operator's consent. It is safe for concurrent use.
type Judge struct {
	member, file string
	started      *Proposal // a restart is needed for directories and addresses, so these count for them

	mu      sync.Mutex
	applied *Proposal // of the last reload, or of the start
	allowed []string
	served  string // the identity of the store's directory; the node writes its store again if that is replaced
}

// NewJudge takes the description of the files of the start. file is the node's configuration, or "".
func NewJudge(member, file string, started *Proposal) *Judge {
	return &Judge{member: member, file: file, started: started, applied: started, served: started.StoreIdentity}
}

// Compare takes a located proposal. It looks at the disks of the running node.
func (j *Judge) Compare(next *Proposal, running Running) Verdict {
	j.mu.Lock()
	applied, allowed := j.applied, j.allowed
	j.mu.Unlock()
	harms := j.harmsOf(applied, next, running)
	if applied != j.started { // a harm that waits for a restart must not stop the reloads until then
		running.Streams = forecast.Report{}
		accepted := j.harmsOf(applied, applied, running)
		for i, h := range harms {
			if h.NeedsConsent() && slices.ContainsFunc(accepted, func(other forecast.Harm) bool { return other.Line() == h.Line() }) {
				harms[i].Kind = forecast.Notice
			}
		}
	}
	return Verdict{Harms: harms, Allowed: allowed, HasNewBucket: next.Bucket != "" && next.Bucket != applied.Bucket,
		HadBucket: applied.Bucket != "", HasNewMeshAuthority: hasNewMeshAuthority(next, running),
		HasNewUplink: running.HasUplink && next.Entrances.Uplinks != applied.Entrances.Uplinks, Hubs: applied.Entrances.Hubs}
}

func (j *Judge) harmsOf(applied, next *Proposal, running Running) []forecast.Harm {
	c := comparison{member: j.member, file: j.file, started: j.started, applied: applied, next: next, Running: running}
	c.served = j.followStore(running)
	edit := j.editOf(applied, next, running)
	harms := slices.Concat(edit.HarmsOfDirectories(), c.harmsOfBoot(edit), c.harmsToStreams())
	for i := range harms {
		harms[i].IsPlanned = true
	}
	return slices.Concat(harms, edit.HarmsOfLimits(), c.harmsToSubjects(), c.harmsOfSpelling(), c.harmsToQueues(), c.harmsToSessions(), c.harmsToBridges(),
		c.harmsOfFiles(), c.harmsOfListeners(), c.harmsToClients(), c.harmsWithoutImport(), c.harmsToStreaming(),
		c.harmsOfOpening(), c.harmsOfCertificates(), c.harmsToMembers(), c.harmsToSites(), c.harmsToUplink())
}

// Allow notes the consent to harms. It holds until a reload succeeds.
func (j *Judge) Allow(harms []forecast.Harm) {
	var texts []string
	for _, h := range harms {
		texts = append(texts, h.Line())
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.allowed = texts
}

// Applied takes the proposal of a successful reload.
func (j *Judge) Applied(p *Proposal) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.applied, j.allowed = p, nil
}

// NextBoot says what a boot does to this member with the files that it has accepted last. It looks at the disks.
func (j *Judge) NextBoot() forecast.Boot {
	j.mu.Lock()
	applied := j.applied
	j.mu.Unlock()
	return j.BootWith(applied)
}

// BootWith is NextBoot for other files.
func (j *Judge) BootWith(next *Proposal) forecast.Boot {
	return j.editOf(next, next, Running{}).After()
}

// followStore returns the identity of the directory in which the store was last seen.
func (j *Judge) followStore(running Running) string {
	var found string
	if running.IsStoreInPlace {
		found = identityOf(j.started.Storage.Store)
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.served = cmp.Or(found, j.served)
	return j.served
}

func (j *Judge) editOf(applied, next *Proposal, running Running) *forecast.Edit {
	old, storage := j.started.Storage, next.Storage
	old.LimitBytes, old.OutsideFiles = applied.Storage.LimitBytes, applied.Storage.OutsideFiles
	if sitepath.Same(old.ArchiveDir, storage.ArchiveDir) { // another name for the same directory
		old.ArchiveDir = storage.ArchiveDir
	}
	isService, served := unit.Runs(j.file), j.followStore(running)
	places := Places(forecast.Storage{Store: old.Store, ArchiveDir: old.ArchiveDir}.Paths(), isService)
	switch {
	case next.StoreIdentity == served:
		places[storage.Store], old.Store = places[old.Store], storage.Store
	case old.Store == storage.Store: // a link or a mount has changed
		name := "the directory that was at " + old.Store + " when it started"
		places[name], old.Store = forecast.Place{}, name
	}
	maps.Copy(places, next.Places)
	for _, dir := range []string{storage.Store, storage.ArchiveDir} {
		if dir == old.Store || dir == old.ArchiveDir || dir == "" || places[dir].Fate == fate.Private || places[dir].Fate == fate.Hidden {
			continue
		}
		if reason := whyUnwritable(dir, isService); reason != "" {
			places[dir] = forecast.Place{Fate: fate.Hidden, Reason: reason}
		}
	}
	copies := slices.DeleteFunc(slices.Clone(running.Peers), func(p Peer) bool {
		leavesStore := p.Boot != nil && p.Boot.LeavesStore
		return !p.HasData || leavesStore || !slices.Contains(next.Members, p.Name)
	})
	return &forecast.Edit{
		Member: j.member, Old: old, Next: storage, Places: places,
		StoreHasFiles: next.StoreHasFiles, StoreHasData: next.StoreHasData, ArchiveHasData: next.ArchiveHasData,
		IsEmpty: running.IsEmpty, Channels: append([]forecast.Channel{}, running.Channels...),
		Running: true, StoreBytes: running.StoreBytes, DataBytes: running.DataBytes, OthersHaveData: len(copies) >= smallestRedundant-1,
	}
}

// comparison is one call of Judge.Compare.
type comparison struct {
	served                 string // see Judge
	member, file           string
	started, applied, next *Proposal
	Running
}

func (c *comparison) harm(kind forecast.Kind, format string, args ...any) forecast.Harm {
	return forecast.NewHarm(kind, "%s: "+format, append([]any{c.member}, args...)...)
}

// harmsOfBoot assumes that a member which does not say what a boot does to it has the same files as this one.
func (c *comparison) harmsOfBoot(edit *forecast.Edit) []forecast.Harm {
	bootOf := func(name string, own forecast.Boot) forecast.Boot {
		i := slices.IndexFunc(c.Peers, func(p Peer) bool { return p.Name == name })
		if i < 0 || c.Peers[i].Boot == nil {
			return own
		}
		return *c.Peers[i].Boot
	}
	var before, after []forecast.Boot
	for _, name := range c.applied.Members {
		before = append(before, bootOf(name, edit.Before()))
	}
	for _, name := range c.next.Members {
		after = append(after, bootOf(name, edit.After()))
	}
	harms := forecast.BootHarms(before, after)
	if !forecast.KeepsData(after) {
		harms = append(harms, edit.HarmsOfLastArchive()...)
	}
	return harms
}
