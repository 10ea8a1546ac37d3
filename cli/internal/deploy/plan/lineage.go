package plan

import (
	"maps"
	"slices"
)

// Deploy changes only a deployment that its directory knows. Each deployment has an ID. A machine's record has the ID
// of its files after those of their ancestors, and goes back with the files. The directory has a [History].

// maxLineage bounds the IDs in a record. A machine that has missed more deployments looks as if it had others.
const maxLineage = 1000

// History lists the deployments that a directory knows, the oldest first.
type History []Deployment

// Deployment is an entry of a history. An ID may have several entries.
type Deployment struct {
	ID string
	// Members are those whose own files the directory has sent or fetched. It has the shared files in any case.
	Members []string
}

// IDs returns each ID once.
func (h History) IDs() (ids []string) {
	for _, d := range h {
		if !slices.Contains(ids, d.ID) {
			ids = append(ids, d.ID)
		}
	}
	return ids
}

// Lineage returns the IDs for the records of the history's last deployment.
func (h History) Lineage() []string {
	ids := h.IDs()
	return ids[max(0, len(ids)-maxLineage):]
}

// Has reports whether the directory has sent or fetched a member's files of a deployment.
func (h History) Has(id, member string) bool {
	return slices.ContainsFunc(h, func(d Deployment) bool { return d.ID == id && slices.Contains(d.Members, member) })
}

func (h History) names(member string) bool { return h.Latest(member) != "" }

// Latest returns the last deployment of a member that the directory has sent or fetched, or "".
func (h History) Latest(member string) string {
	for _, d := range slices.Backward(h) {
		if slices.Contains(d.Members, member) {
			return d.ID
		}
	}
	return ""
}

// EndsWith reports whether a member's files in the directory build on a deployment. An empty history ends with "".
func (h History) EndsWith(id, member string) bool {
	ids := h.IDs()
	if len(ids) == 0 {
		return id == ""
	}
	return ids[len(ids)-1] == id && h.Has(id, member)
}

// ID returns the deployment of a record. It is "" before release 0.6.
func (r Record) ID() string {
	if len(r.Lineage) == 0 {
		return ""
	}
	return r.Lineage[len(r.Lineage)-1]
}

// Supersedes reports whether a record is from a later deployment than another, on the same line.
func (r Record) Supersedes(other Record) bool {
	return r.ID() != other.ID() && (other.ID() == "" || slices.Contains(r.Lineage, other.ID()))
}

// Knows reports whether the directory has seen what deploy has put on a member's machine.
func (h History) Knows(member *Member, m *Machine) bool {
	if id := m.Record.ID(); id != "" {
		renamed := member.Last.ID() == id && !h.names(member.Name)
		return h.Has(id, member.Name) || (renamed && slices.Contains(h.IDs(), id))
	}
	// Without an ID, the hashes must tell.
	for path, hashes := range m.Record.Files {
		found := m.Files[path].Hash
		if slices.Contains(hashes, found) {
			hashes = nil
		}
		seen := func(hash string) bool { return hash == member.Files[path].Hash || member.Last.knows(path, hash) }
		if isConfig(path) && !seen(found) && !slices.ContainsFunc(hashes, seen) {
			return false
		}
	}
	for path, file := range member.Files {
		removedByAnother := member.Last.knows(path, file.Hash) && m.Record.Files[path] == nil
		if removedByAnother && len(m.Record.Files) > 0 {
			return false
		}
	}
	return true
}

// Unseen reports whether a machine has a version of a file that differs from the member's, and that this copy of the
// directory has neither sent nor fetched.
func (member *Member) Unseen(path string, found Found) bool {
	seen := member.Last.knows(path, found.Hash) || slices.Contains(member.Last.Sent, found.Hash)
	return found.Hash != "" && found.Hash != member.Files[path].Hash && !seen
}

// Edited reports whether somebody else than deploy or a package has written a file on the machine.
func (m *Machine) Edited(path string) bool {
	found, exists := m.Files[path]
	return exists && !found.Default && !m.Record.knows(path, found.Hash)
}

// ManagedByHand reports whether a machine runs a node or has a configuration, although deploy has put no file on it.
func (m *Machine) ManagedByHand() bool {
	return len(m.Record.Files) == 0 && (m.Running || m.Edited(ConfigFile))
}

// Marks tell a site from another with the same names and addresses.
type Marks struct {
	Deployments []string // IDs
	Keys        []string // the hashes of its secret, its certificates and their keys
}

// Foreign reports whether the marks show two sites.
func (a Marks) Foreign(b Marks) bool {
	bothHave := func(a, b []string) bool { return len(a) > 0 && len(b) > 0 }
	overlap := func(a, b []string) bool {
		return slices.ContainsFunc(a, func(mark string) bool { return slices.Contains(b, mark) })
	}
	related := overlap(a.Deployments, b.Deployments) || overlap(a.Keys, b.Keys)
	return !related && (bothHave(a.Deployments, b.Deployments) || bothHave(a.Keys, b.Keys))
}

// Vouched reports whether the reachable machines show that the directory is up to date. Only an empty machine needs
// that: it would get old files if the latest deployment were on the unreachable machines alone.
func (p *Plan) Vouched(h History) bool {
	empty, absent := 0, 0
	for _, c := range p.Changes {
		if len(c.Machine.Record.Files) == 0 {
			empty++
		}
	}
	for _, a := range p.Absent {
		deployed := h.names(a.Member.Name) || len(a.Member.Last.Files) > 0
		if deployed && !a.Member.Leaving {
			absent++
		}
	}
	return empty == 0 || absent == 0 || len(p.Changes)-empty > absent
}

// NeedsID reports whether the plan makes a new deployment. A start or another program does not, so it outdates no copy
// of the directory.
func (p *Plan) NeedsID(h History) bool {
	configuration := func(r Record) map[string][]string {
		files := maps.Clone(r.Files)
		maps.DeleteFunc(files, func(path string, _ []string) bool { return !isConfig(path) })
		return files
	}
	return slices.ContainsFunc(p.Changes, func(c *Change) bool {
		record := c.Machine.Record
		same := maps.EqualFunc(configuration(record), configuration(c.Finished()), slices.Equal)
		return !same || record.ID() == "" || !h.Knows(c.Member, c.Machine)
	})
}
