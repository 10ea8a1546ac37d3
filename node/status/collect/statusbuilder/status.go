package statusbuilder

import (
	"strings"
	"time"

	"holdfast/internal/feature"
	"holdfast/internal/health"
	"holdfast/mesh"
	"holdfast/node/serving/definition"
	"holdfast/node/status/collect/workmeter"
	"holdfast/node/status/nodestatus"
	"holdfast/protocol"
)

// status describes the member. Started says that the server accepts clients, and that an upkeep sample exists.
func (o *Observer) status(started bool) *nodestatus.Status {
	m := o.member
	identity, local := m.Identity(), m.Local()
	s := &nodestatus.Status{
		Name: o.config.Name, Cluster: o.config.Cluster.Name, Version: o.version,
		Store: identity.Store.String(), Lineage: identity.Lineage.String(), Epoch: local.Epoch,
		Role: "blank", Applied: m.Machine().Applied(), Problems: []health.Problem{}, Alarms: []string{}, Warnings: []string{},
		StoreBytes: m.Store().Size(), StoreKeyID: m.Store().KeyID(), Streams: m.Machine().StreamCount(),
		QuarantinedStores: len(m.Quarantine()), Quarantine: []nodestatus.QuarantinedStatus{}, QuarantineExcess: m.QuarantineExcess(),
		Serving: started && m.Serving() && m.ReachesAPI(),
	}
	s.DataBytes = min(m.Machine().LiveBytes(), s.StoreBytes) // the files may be compressed
	if raft, holding := m.Raft(); holding {
		s.Role, s.Term, s.Leader = raft.Role.String(), raft.Term, raft.Leader.Name
		s.Commit, s.Last = raft.Commit, raft.Last
	}
	s.Serving = s.Serving && !o.awaitsFirstLook(s) // the status would lack the warnings about silent sites
	s.Shortage, s.RoomBytes = m.Shortage()
	s.RefusedForSpace = o.meter.Totals().Refusals[workmeter.DiskFull]
	s.DiskForecast = o.findings.diskForecast
	s.MemoryBudgetBytes, s.MemoryUsedBytes, s.MemoryShortage = m.MemoryUse()
	s.MemoryHolders, s.Writes = o.holders.largest, o.written.writes
	s.FullStore, s.LargestInMemory = o.streams.fullStore(s, m), o.holders.inBudget
	s.Repairs, s.CompressionSavedBytes = o.noteRepairs(), m.Store().Saved()
	s.ScrubbedBytes, s.ScrubRounds = m.Scrubbed()
	o.foundings.describe(s, local.Foundings)
	view := m.View()
	s.Waiting, s.MemberListChange, s.SecretRotation = view.Waiting, view.ListChange, o.peers.SecretRotation()
	losses, lostMessages := m.Losses()
	s.LostMessages = lostMessages
	nodestatus.Alarm(s, health.Membership, view.Alarms...)
	nodestatus.Alarm(s, health.LostWrites, losses...)
	nodestatus.Alarm(s, health.Divergence, m.Divergences()...)
	for _, member := range view.Members {
		s.Members = append(s.Members, o.memberStatus(&member, local.Configuration))
	}
	o.shareReport(s, view.Members)
	o.followEmptyOrder(s)
	o.reports.describe(s)
	o.archives.describe(s, o.reports.reportOf(s.Leader, s))
	s.Findings, s.FindingCounts = o.findings.merged.Findings, o.findings.merged.Counts
	s.LossFindings = o.findings.own.Losses
	s.SilentSubjects, s.ExpectingStreams = o.silences.count, o.silences.last.Streams
	o.describeRepairs(s)
	o.upkeep.describe(s)
	o.upkeep.backups.describe(s, local.Foundings)
	s.Certificates = append(o.bridgeCertificates(), s.Certificates...)
	nodestatus.AddDerived(s, time.Now())
	o.describeSilentSites(s)
	o.streams.describe(s, m)
	o.describeUsage(s)
	describeDeadLetters(s, m.Machine())
	describeKeyOrder(s, m.Machine())
	for _, warning := range m.DefinitionWarnings() {
		nodestatus.AddWarnings(s, definition.KindOf(warning), warning)
	}
	o.describeChannelLimits(s)
	o.describeLosses(s, local.Foundings)
	o.describeAbsent(s, local.Leaving)
	o.describeUpgrade(s)
	o.describeConversions(s)
	o.describeRetained(s)
	o.reports.compareMQTTSettings(s)
	o.describeBridges(s)
	for _, q := range m.Quarantine() {
		if q.Exposed {
			nodestatus.AddWarnings(s, health.Unencrypted, q.ExposedWarning())
		}
		s.Quarantine = append(s.Quarantine, nodestatus.QuarantinedStatus{File: q.Path, Store: q.Store.String(), Lineage: q.Lineage.String(),
			Bytes: q.Bytes, Time: q.Time, Reason: q.Reason})
	}
	return s
}

// shownFoundings bounds the foundings in a status.
const shownFoundings = 10

// foundingHistory caches the descriptions of a log's foundings, which seldom change.
type foundingHistory struct {
	last         protocol.Founding
	descriptions []string
	notable      []string
	lossy        int
}

func (h *foundingHistory) describe(s *nodestatus.Status, foundings []protocol.Founding) {
	if len(foundings) == 0 {
		*h = foundingHistory{}
		s.Foundings = []string{}
		return
	}
	if last := foundings[len(foundings)-1]; h.last != last {
		*h = foundingHistory{last: last}
		for i, f := range foundings {
			isLossy := f.Loss != (protocol.Loss{})
			if isLossy {
				h.lossy++
			}
			if i < len(foundings)-shownFoundings {
				continue
			}
			text := mesh.Account(f)
			h.descriptions = append(h.descriptions, text)
			followsRestore := i > 0 && foundings[i-1].Voter.IsBackup()
			if !followsRestore || isLossy || f.FromArchive || f.Voter.IsBackup() {
				h.notable = append(h.notable, text)
			}
		}
	}
	s.Foundings, s.NotableFoundings, s.LossyFoundings = h.descriptions, h.notable, h.lossy
}

func (o *Observer) memberStatus(member *mesh.MemberView, voters protocol.Configuration) nodestatus.MemberStatus {
	s := nodestatus.MemberStatus{Name: member.Name, State: member.State.String(), Connected: member.Connected,
		Votes: voters.Contains(member.Status.Voter()), Unrouted: o.member.Unrouted(member.Name), Reason: member.Reason, Remedy: member.Remedy}
	if r := o.peers.Refusal(member.Name); r != nil && !member.Connected {
		s.Reason, s.Remedy = r.Error(), ""
	}
	if s.FileDiffers = member.FileDiffers; s.FileDiffers {
		s.Listed = strings.Join(member.Status.Listed, ",")
	}
	if member.Name != o.config.Name {
		s.Address = o.peers.Address(member.Name)
	}
	s.SecretDiffers = o.peers.SecretDiffers(member.Name)
	if member.Status.Store != 0 {
		s.Store = member.Status.Store.String()
	}
	if done, total, ok := o.member.Copying(member.Name); ok {
		s.Joining = &nodestatus.JoiningStatus{Bytes: done, Total: total}
	} else if member.Total > 0 {
		s.Joining = &nodestatus.JoiningStatus{Bytes: int64(member.Copied), Total: int64(member.Total)}
	}
	return s
}

// describeUpgrade adds the levels to a status.
func (o *Observer) describeUpgrade(s *nodestatus.Status) {
	s.MaxLevel = protocol.MaxLevel
	for i := range s.Members {
		if m := &s.Members[i]; m.Name == s.Name {
			m.MaxLevel = s.MaxLevel
		} else {
			m.MaxLevel = o.peers.LevelOf(m.Name)
		}
	}
	if o.member.Identity().Lineage.Blank() {
		return
	}
	// A store's level is ahead of the state's while a finalization is in progress, and after a start.
	if s.Level = o.member.Machine().Level(); max(s.Level, o.member.Store().Level()) < s.MaxLevel {
		s.Upgrade = &nodestatus.UpgradeStatus{Ready: true, Features: feature.Effects()}
		if err := o.member.UpgradeObstacle(); err != nil {
			s.Upgrade.Ready, s.Upgrade.Obstacle = false, err.Error()
		}
	}
}
