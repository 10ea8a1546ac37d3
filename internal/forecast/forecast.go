// Package forecast says what a configuration would do to a cluster. A node makes a [Report] of the definitions. An [Edit] and
// [BootHarms] find each [Harm] to the stored data. `check`, a reload and `deploy` all act on these, so they agree.
// The JSON of these types is an interface between releases.
package forecast

import "slices"

// Report sorts the effects of a configuration.
type Report struct {
	Text      string  `json:"text"`               // the output of `holdfast definitions --diff`
	Pending   []Entry `json:"pending"`            // objects that the cluster would create or update
	Refused   []Entry `json:"refused"`            // definitions that the cluster would not apply
	Differing []Entry `json:"differing"`          // objects that differ from their definitions for a reason outside the files
	Removing  []Entry `json:"removing"`           // updates that remove messages
	Hidden    []Entry `json:"hidden"`             // accounts whose streams no client could reach, also if that is so already
	LockedOut []Entry `json:"locked_out"`         // consumers that their definitions take from their users
	Unstored  []Entry `json:"unstored,omitempty"` // subjects in use that an update takes from their stream
	Leftover  []Entry `json:"leftover,omitempty"` // definitions whose allow_shrink no edit needs any more
}

// Entry is one effect.
type Entry struct {
	// Text describes it for the operator. Amount is the end of that description, about the stored messages, and may be "".
	// Only Amount changes with each message.
	Text   string `json:"text"`
	Amount string `json:"amount,omitempty"`
	Cause  Cause  `json:"cause,omitempty"`
	// Object and Keys are the title of a pending object without its account, and the keys that change. Removing has no Keys.
	Object string   `json:"object,omitempty"`
	Keys   []string `json:"keys,omitempty"`
}

// Cause tells the entries of one list apart. Most refusals have none.
type Cause string

// The causes.
const (
	Create   Cause = "create"   // of Pending
	Update   Cause = "update"   // of Pending
	Lowering Cause = "lowering" // of Refused: the definition only lacks allow_shrink
	Drift    Cause = "drift"    // of Differing: a client has changed the object
	// Harmless marks a Hidden account that has no messages, or that a running node hides already. It also marks an Unstored
	// subject that another stream gets, or whose use is unknown.
	Harmless Cause = "harmless"
)

func (e Entry) String() string { return e.Text + e.Amount }

// Blocked returns the refusal of a pending object that needs the subject of a stream which no update changes.
func (e Entry) Blocked() Entry {
	return Entry{Text: e.Text + "; change the subjects of one of the two, or delete the other stream"}
}

// Texts returns the descriptions of all entries.
func Texts(lists ...[]Entry) (texts []string) {
	for _, e := range slices.Concat(lists...) {
		texts = append(texts, e.String())
	}
	return texts
}
