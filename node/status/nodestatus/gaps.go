package nodestatus

import "fmt"

// Gap is a range of an origin's sequences that a source or mirror could not copy, because the origin had
// removed them. The clusters at both ends list it until their operator clears it.
type Gap struct {
	Index    uint64 `json:"index"` // of the log entry that recorded it
	Account  string `json:"account"`
	Stream   string `json:"stream"`    // in this cluster
	AtOrigin bool   `json:"at_origin"` // Stream is the origin, and not the copy
	// Peer names the other end: a stream with its API prefix or domain, or the consumer that feeds it.
	Peer string `json:"peer"`
	// Reached says that an invited site had these messages before it lost its state.
	Reached bool `json:"reached,omitempty"`
	SequenceRange
}

// warnedGaps is how many gaps get a warning of their own.
const warnedGaps = 3

func (g *Gap) describe() string {
	if g.Reached {
		return g.describeRange() + "; they had reached the site before it was restored or replaced"
	}
	return g.describeRange()
}

func (g *Gap) remedy() string {
	if g.Reached {
		return "do not publish them again, or its devices get them twice"
	}
	return "publish them again if you can"
}

func (g *Gap) describeRange() string { // clients choose the names
	if g.AtOrigin {
		return fmt.Sprintf("stream %q of account %s no longer has sequences %d-%d, which its receiver %q lacks", g.Stream, g.Account, g.First, g.Last, g.Peer)
	}
	return fmt.Sprintf("stream %q of account %s lacks sequences %d-%d of its origin %q, which no longer has them", g.Stream, g.Account, g.First, g.Last, g.Peer)
}

// GapWarnings returns the warnings about the newest gaps.
func (s *Status) GapWarnings() (warnings []string) {
	older := max(len(s.Gaps)-warnedGaps, 0)
	for _, g := range s.Gaps[older:] {
		warnings = append(warnings, g.describe()+": "+g.remedy()+"; `holdfast losses --clear` ends this warning")
	}
	if older > 0 {
		warnings = append(warnings, fmt.Sprintf("sources and mirrors have %s: `holdfast losses` lists all", counted(uint64(older), "earlier gap", "earlier gaps")))
	}
	return warnings
}
