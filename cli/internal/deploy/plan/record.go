package plan

import (
	"maps"
	"slices"

	"holdfast/internal/host/unit/unitpath"
)

// RecordName is the name of the record in ConfigDirectory, and of its copy in the member's directory.
const RecordName = unitpath.RecordName

// Record says what deploy has put on a machine. Deploy writes it before the first file, with the old and the new
// hashes and with the work that is due. It writes it again when the node uses the files. So wherever a run is
// interrupted, the next run takes no deployed file for an edited one, and forgets no reload or restart.
// The node reads Lineage and Due, to report its deployment to the fleet.
type Record struct {
	Host string `json:"host"`
	Arch string `json:"arch"`
	// Program is the hash of the program. Chosen is true if the operator named its file.
	Program string `json:"program"`
	Chosen  bool   `json:"chosen,omitempty"`
	// Files has the hashes that each file may have without having been edited.
	Files map[string][]string `json:"files"`
	Due   Due                 `json:"due,omitzero"`
	// Monitor is the address of the running node's monitor, which the files may no longer name.
	Monitor string `json:"monitor"`
	// Lineage has the IDs of the deployment's ancestors, then that of its parent, and last its own.
	Lineage []string `json:"lineage,omitempty"`
	// Shared lists the files that the site's directory has only once, so that a fetch puts them there.
	Shared []string `json:"shared,omitempty"`
	// Sent has the hashes of the secrets of the runs that have not succeeded since. Only the workstation's copy has it.
	Sent []string `json:"sent,omitempty"`
}

// Due is what a node needs before it uses the files on its machine.
type Due struct {
	Reload  bool `json:"reload,omitempty"`
	Restart bool `json:"restart,omitempty"`
	// Secret is true if the files have a new cluster secret. Only a reload can apply it, because a node that starts
	// with it cannot connect to the nodes that lack it.
	Secret bool `json:"secret,omitempty"`
}

func (r Record) knows(path, hash string) bool { return slices.Contains(r.Files[path], hash) }

// Equal reports whether two records say the same.
func (r Record) Equal(other Record) bool {
	sameProgram := r.Arch == other.Arch && r.Program == other.Program && r.Chosen == other.Chosen
	sameNode := r.Host == other.Host && r.Due == other.Due && r.Monitor == other.Monitor
	sameOrigin := slices.Equal(r.Lineage, other.Lineage) && slices.Equal(r.Shared, other.Shared) && slices.Equal(r.Sent, other.Sent)
	return sameProgram && sameNode && sameOrigin && maps.EqualFunc(r.Files, other.Files, slices.Equal)
}

// Finished returns the record for the time after the change.
func (c *Change) Finished() Record {
	old := c.Machine.Record
	r := Record{Host: c.Member.Host, Arch: c.Machine.Arch, Monitor: c.Member.Config.Monitor, Program: c.Machine.ProgramHash, Files: map[string][]string{}}
	r.Lineage, r.Shared = c.Lineage, c.Member.Shared
	if c.Release != nil {
		r.Program, r.Chosen = c.Release.Files[ProgramFile].Hash, !c.Release.Own
	}
	if r.Program == old.Program {
		r.Chosen = r.Chosen || old.Chosen
	}
	for path, hashes := range old.Files {
		if isUnit(path) && !isStorageUnit(path) {
			r.Files[path] = hashes
		}
	}
	for path, file := range c.Files {
		if c.guards(path) {
			r.Files[path] = []string{file.Hash}
		}
	}
	return r
}

// Begun returns the record for the time in which the change is made.
func (c *Change) Begun() Record {
	r := c.Finished()
	r.Due = c.Due
	r.Due.Reload = r.Due.Reload || c.Start // systemd may start it while the files change
	if monitors := c.Machine.Monitors(); c.Machine.Running && len(monitors) > 0 {
		r.Monitor = monitors[0]
	}
	for _, path := range slices.Concat(c.Write, c.Remove) {
		if found, exists := c.Machine.Files[path]; exists && c.guards(path) {
			r.Files[path] = append(r.Files[path], found.Hash)
		}
	}
	return r
}

// Monitors returns the addresses at which the machine's node may respond, the most likely first.
func (m *Machine) Monitors() (addresses []string) {
	if m.Config != nil {
		addresses = append(addresses, m.Config.Monitor)
	}
	switch {
	case m.Record.Monitor == "":
	case m.Record.Due != Due{}:
		addresses = slices.Insert(addresses, 0, m.Record.Monitor)
	default:
		addresses = append(addresses, m.Record.Monitor)
	}
	return slices.Compact(addresses)
}
