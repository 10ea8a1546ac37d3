package node

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"holdfast/mesh"
	"holdfast/protocol"
)

// publishStatus shows the current state to the monitor and to systemd, and returns it. Ticks is
// the number of ticks since the last call.
func (n *Node) publishStatus(ticks int) *Status {
	n.peers.ticks += ticks
	n.tickPeering()
	n.tickUpkeep()
	status := n.status()
	n.keptUp = n.keptUp || n.member.KeepsUp()
	switch {
	case !status.Serving:
		n.notify.Unavailable(status.Waiting)
	case !n.keptUp: // not ready yet: a rolling restart would stop the next node at once
		n.notify.Waiting(cmp.Or(status.Waiting, fmt.Sprintf("%s is the leader, and this node is still applying the entries that it missed", status.Leader)))
	default:
		n.notify.Serving()
	}
	n.watchUplinks(status)
	n.reportToFleet(status)
	n.board.Publish(status)
	n.recordHistory(status)
	return status
}

func (n *Node) status() *Status {
	m := n.member
	identity, local := m.Identity(), m.Local()
	s := &Status{
		Name: n.config.Name, Cluster: n.config.Cluster.Name, Version: Version,
		Store: identity.Store.String(), Lineage: identity.Lineage.String(), Epoch: local.Epoch,
		Role: "blank", Applied: m.Machine().Applied(), Alarms: []string{}, Warnings: []string{},
		StoreBytes: m.Store().Size(), StoreKeyID: m.Store().KeyID(), Streams: m.Machine().StreamCount(),
		QuarantinedStores: len(m.Quarantine()), Quarantine: []QuarantinedStatus{}, QuarantineExcess: m.QuarantineExcess(),
		Serving: n.listens && m.Serving() && m.ReachesAPI(),
	}
	if raft, holding := m.Raft(); holding {
		s.Role, s.Term, s.Leader = raft.Role.String(), raft.Term, raft.Leader.Name
		s.Commit, s.Last = raft.Commit, raft.Last
	}
	s.Shortage, s.RoomBytes = m.Shortage()
	s.MemoryBudgetBytes, s.MemoryUsedBytes, s.MemoryShortage = m.MemoryUse()
	s.ScrubbedBytes, s.ScrubRounds = m.Scrubbed()
	s.Foundings, s.LossyFoundings = n.history.describe(local.Foundings)
	view := m.View()
	s.Waiting, s.MemberListChange, s.SecretRotation = view.Waiting, view.ListChange, n.secretRotation()
	losses, lostMessages := m.Losses()
	s.Alarms, s.LostMessages = append(s.Alarms, slices.Concat(view.Alarms, losses, m.Divergences())...), lostMessages
	for _, member := range view.Members {
		s.Members = append(s.Members, n.memberStatus(&member, local.Configuration))
	}
	n.shareReport(s, view.Members)
	n.peers.describe(s)
	n.upkeep.describe(s)
	describeDeadLetters(s, m.Machine())
	n.describeUpgrade(s)
	for _, q := range m.Quarantine() {
		if q.Exposed {
			s.Warnings = append(s.Warnings, q.ExposedWarning())
		}
		s.Quarantine = append(s.Quarantine, QuarantinedStatus{File: q.Path, Store: q.Store.String(), Lineage: q.Lineage.String(),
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
	lossy        int
}

func (h *foundingHistory) describe(foundings []protocol.Founding) (descriptions []string, lossy int) {
	if len(foundings) == 0 {
		return []string{}, 0
	}
	if last := foundings[len(foundings)-1]; h.last != last {
		*h = foundingHistory{last: last}
		for i, f := range foundings {
			if f.Loss != (protocol.Loss{}) {
				h.lossy++
			}
			if i >= len(foundings)-shownFoundings {
				h.descriptions = append(h.descriptions, mesh.Account(f))
			}
		}
	}
	return h.descriptions, h.lossy
}

func (n *Node) memberStatus(member *mesh.MemberView, voters protocol.Configuration) MemberStatus {
	s := MemberStatus{Name: member.Name, State: member.State.String(), Connected: member.Connected,
		Votes: voters.Contains(member.Status.Voter()), Unrouted: n.member.Unrouted(member.Name), Reason: member.Reason, Remedy: member.Remedy}
	if r, refused := n.refusals[member.Name]; refused && !member.Connected && time.Since(r.at) < refusalLasts {
		s.Reason, s.Remedy = r.cause.Error(), ""
	}
	if s.FileDiffers = member.FileDiffers; s.FileDiffers {
		s.Listed = strings.Join(member.Status.Listed, ",")
	}
	if member.Name != n.config.Name {
		s.Address = n.peering.roster.Resolve(member.Name)[0].Mesh
	}
	s.SecretDiffers = n.peering.roster.SecretDiffers(member.Name)
	if member.Status.Store != 0 {
		s.Store = member.Status.Store.String()
	}
	if done, total, ok := n.member.Copying(member.Name); ok {
		s.Joining = &JoiningStatus{Bytes: done, Total: total}
	} else if member.Total > 0 {
		s.Joining = &JoiningStatus{Bytes: int64(member.Copied), Total: int64(member.Total)}
	}
	return s
}
