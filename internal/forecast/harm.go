package forecast

import (
	"fmt"
	"slices"
	"strings"
)

// Harm is one way in which a site is worse off with edited files than it is now. `holdfast check`, a reload and
// `holdfast deploy` print the same text for it.
type Harm struct {
	Entry
	Kind  Kind     `json:"kind"`
	Sites []string `json:"sites,omitempty"` // those that it is about
	// IsPlanned is true if deploy makes its own finding instead, because it knows the new files of all members.
	IsPlanned bool `json:"planned,omitempty"`
	// StopsStart is true if the node's next start fails. `holdfast check` then fails, even if the harm stops no reload.
	StopsStart bool `json:"stops_start,omitempty"`
}

// Kind says whom a harm hits, and so which consent it needs.
type Kind string

// The kinds. The last two need no consent.
const (
	Loss           Kind = "loss"       // messages go, or the next boot does not open them
	Unworkable     Kind = "unworkable" // the same, and deploy has no way to carry the edit out
	CutsOffClients Kind = "clients"    // or other members
	CutsOffSites   Kind = "sites"
	CutsOffHub     Kind = "hub"
	Standing       Kind = "standing" // the running files have it too
	Notice         Kind = "notice"   // the edit itself asks for it, as when it deletes a user; or nobody can know
)

// NewHarm formats the text of a harm.
func NewHarm(kind Kind, format string, args ...any) Harm {
	return Harm{Kind: kind, Entry: Entry{Text: fmt.Sprintf(format, args...)}}
}

// NeedsConsent reports whether the harm stops an edit, unless the operator says that it is intended.
func (h Harm) NeedsConsent() bool { return h.Kind != Standing && h.Kind != Notice }

// OfKinds returns the entries of the harms of some kinds.
func OfKinds(harms []Harm, kinds ...Kind) (entries []Entry) {
	for _, h := range harms {
		if slices.Contains(kinds, h.Kind) {
			entries = append(entries, Entry{Text: h.Line(), Amount: h.Amount})
		}
	}
	return entries
}

// Line is the text with the sites that it is about. It lacks the amount, so it stays the same while the harm does.
func (h Harm) Line() string {
	if len(h.Sites) == 0 {
		return h.Text
	}
	return "site " + strings.Join(h.Sites, ", ") + ": " + h.Text
}

func (h Harm) String() string { return h.Line() + h.Amount }
